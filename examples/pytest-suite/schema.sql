CREATE TABLE accounts (
    id        bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    deposited bigint NOT NULL,
    balance   bigint NOT NULL CHECK (balance >= 0)
);

CREATE TABLE transfers (
    source bigint NOT NULL REFERENCES accounts,
    target bigint NOT NULL REFERENCES accounts,
    amount bigint NOT NULL
);
