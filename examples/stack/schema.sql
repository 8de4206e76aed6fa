create table counters (queue text primary key, issued bigint not null);
create table prices (product text primary key, cents bigint not null, version bigint not null);
create table charges (
    customer text,
    order_id bigint not null,
    idempotency_key text,
    primary key (customer, idempotency_key)
);
create table outbox (customer text not null, order_id bigint not null);
create table shipments (customer text, order_id bigint, primary key (customer, order_id));
