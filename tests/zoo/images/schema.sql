CREATE TABLE registers (key text PRIMARY KEY, value bigint);
