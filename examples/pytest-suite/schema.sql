CREATE TABLE accounts (
    id        bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    deposited bigint NOT NULL,
    balance   bigint NOT NULL CHECK (balance >= 0)
);
