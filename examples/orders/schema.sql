-- Amounts are cents. `holt outbox sql` prints the tables of the outbox.
create table orders (
  id        text primary key,
  customer  text not null,
  total     bigint not null,
  state     text not null default 'open' check (state in ('open', 'paid', 'declined')),
  charge    text,
  stored_at timestamptz not null default now()
);

create table order_items (
  order_id text not null references orders,
  position integer not null,
  sku      text not null,
  quantity integer not null,
  price    bigint not null,
  primary key (order_id, position)
);

-- The ended runs of the workflow `payment`.
create table payment_runs (
  order_id text not null references orders,
  reruns   integer not null,
  run      jsonb not null,
  primary key (order_id, reruns)
);
