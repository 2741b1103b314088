--- The outbox in PostgreSQL: its schema, and the statements of the relay. None needs a session, so all pass a pooler.
-- docs/internals/outbox.md explains which commits notify.
-- @module holt.outbox.sql
local M = {}

---The channel on which a commit wakes the relay.
M.CHANNEL = "holt_outbox"

---A read ends with the row that reaches this many bytes.
M.READ_BYTES = 8 << 20

---A larger body is not read. No entry of the log could take it.
M.BODY_MAX = 64 << 20

-- The interval in the column $span, with its months as the days that they have from the time `utc` on. An interval of thousands of years
-- stays as it is, because an overflow would stop all rows.
local IN_DAYS = [[case
        when greatest(abs(date_part('epoch', $span)), abs(date_part('epoch', date_trunc('month', $span)))) > 1e11 then $span
        else $span - date_trunc('month', $span) + (utc + date_trunc('month', $span) - utc) end]]

---What `holt outbox sql` prints.
M.SCHEMA = [[
-- The outbox of holt, for PostgreSQL 13 or later. This script is safe to run again.
-- An application needs USAGE on the schema holt and INSERT on holt.outbox.
-- The relay needs USAGE, and SELECT, UPDATE and DELETE on both tables.
do $install$ declare path text; begin
  perform pg_advisory_xact_lock(hashtext('holt.outbox'));
  if to_regnamespace('holt') is null then
    create schema holt;
    -- By "$user" in its search path, a role named holt would create its own tables in this schema. Keep its path as it was.
    if session_user = 'holt' then
      select regexp_replace(reset_val, '"\$user", *', '') into path
      from pg_settings where name = 'search_path' and reset_val like '%"$user"%,%';
    elsif to_regrole('holt') is not null then
      raise warning 'holt: the role holt may create its own tables in the new schema holt'
        using hint = 'Run: alter role holt set search_path = public';
    end if;
    if path is not null then
      execute format('alter role holt in database %I set search_path = %s', current_database(), path);
      perform set_config('search_path', regexp_replace(current_setting('search_path'), '"\$user", *', ''), false);
    end if;
  end if;
  if to_regclass('holt.outbox') is null then
    create table holt.outbox (
      serial bigint generated always as identity primary key, -- the order of the calls, which is not that of the commits
      id uuid not null default gen_random_uuid(),
      created timestamptz not null default clock_timestamp(),
      kind text not null, -- put, start, signal or erased
      target text not null, -- the queue or workflow
      run text,
      signal text,
      body json,
      given_id text, -- the id of the job or signal
      key text,
      tenant text,
      priority integer,
      delay interval,
      at timestamptz,
      expires interval,
      key_seed text,
      traceparent text, -- the W3C trace context of the caller
      tracestate text,
      -- The relay writes the other columns.
      number bigint, -- the order of relaying
      dated timestamptz, -- the cluster's time when the row got its number
      written timestamptz, -- `created` in the cluster's time; for a signal, not before the last read that lacked it
      was_held boolean, -- it got its number while the workflows were held; if false, a signal counts from `dated`, else from `written`
      kept_since timestamptz, -- the option `keep` counts from here
      has_started boolean, -- it has started a run, so it does that again after a restore, even if the id was used before
      error text -- why the row is not relayed
    );
    create index outbox_order on holt.outbox (number, serial);
    create index outbox_errors on holt.outbox (number) where error is not null;
  end if;
  if to_regclass('holt.outbox_numbers') is null then
    create table holt.outbox_numbers (
      is_only boolean primary key default true check (is_only),
      last bigint not null default 0, -- the highest number that was given
      trimmed bigint not null default 0 -- the highest number that was deleted after `keep`
    );
  end if;
  -- The cluster's time up to which waits have timed out, and the last row that they knew. A restored cluster has forgotten that.
  if not exists (select from pg_attribute where attrelid = 'holt.outbox_numbers'::regclass and attname = 'answered_at') then
    alter table holt.outbox_numbers add column answered_at float8 not null default 0,
      add column answered_number bigint not null default 0;
  end if;
  -- A dump of the schema alone lacks this row. The highest number without a row counts as deleted after `keep`.
  if not exists (select from holt.outbox_numbers) then
    insert into holt.outbox_numbers (last, trimmed)
    select coalesce(max(o.number), 0), coalesce(max(o.number - 1) filter (where previous.number is null), 0)
    from holt.outbox o left join holt.outbox previous on previous.number = o.number - 1;
  end if;
end $install$;

create or replace function holt.outbox_check(what text, value text, most integer, is_required boolean default false)
returns text language plpgsql immutable as $$ begin
  if octet_length(value) not between 1 and most or (value is null and is_required) then
    raise invalid_parameter_value using
      message = format('holt: %s must have 1 to %s bytes, got %s', what, most, coalesce(octet_length(value)::text, 'NULL'));
  end if;
  return value;
end $$;

create or replace function holt.outbox_add(kind text, target text, body jsonb, run text default null, signal text default null,
  given_id text default null, key text default null, tenant text default null, priority integer default null,
  delay interval default null, at timestamptz default null, expires interval default null, key_seed text default null,
  traceparent text default null, tracestate text default null)
returns uuid language plpgsql as $$
declare
  row_id uuid := overlay(gen_random_uuid()::text placing '401f-8' from 10)::uuid; -- The tag says that no other job has this id.
  locks integer := hashtext('holt.outbox'); -- 0 is the first writer's. The others share 1 and 2 if they are silent, or else 3.
  is_committing boolean;
  problem text := case
    when kind <> 'put' and target !~ '^[A-Za-z0-9_-]+$' then 'the name of a workflow has only letters, digits, _ and -'
    when kind = 'put' and body is null then 'the body of a job is NULL; for an empty body, pass the JSON value null'
    when priority not between -100 and 100 then 'priority must be from -100 to 100'
    when delay < interval '0' then 'delay must not be negative'
    when expires <= interval '0' then 'expires must be positive'
    when not isfinite(at) or at < timestamptz 'epoch' then 'at must be a finite time after 1970'
    when delay is not null and at is not null then 'give either delay or at'
  end;
begin
  if problem is not null then
    raise invalid_parameter_value using message = 'holt: ' || problem;
  end if;
  -- A wrong trace context must not fail the transaction. One that is too long is left out, and the relay ignores a malformed one.
  insert into holt.outbox (id, kind, target, run, signal, body, given_id, key, tenant, priority, delay, at, expires, key_seed,
    traceparent, tracestate)
  values (row_id, kind, target, run, signal, body::json, given_id, key, tenant, priority, delay, at, expires, key_seed,
    case when octet_length(traceparent) <= 255 then traceparent end, case when octet_length(tracestate) <= 16384 then tracestate end);
  if current_setting('holt.notify', true) = 'off' or current_setting('holt.wakes', true) = 'yes' then
    return row_id;
  end if;
  begin -- PostgreSQL commits the transactions that notify one at a time. So return in silence if the relay is bound to test lock 1 again.
    perform set_config('holt.wakes', 'yes', true); -- A transaction decides only once.
    if not pg_try_advisory_xact_lock(locks, 0)
      and has_function_privilege('public', 'pg_sleep(float8)', 'execute') -- The relay needs these two.
      and has_function_privilege('public', 'pg_try_advisory_xact_lock(int, int)', 'execute') then
      begin -- Each error no_data_found releases the locks of the blocks that it leaves.
        if not pg_try_advisory_xact_lock_shared(locks, 1) then
          raise no_data_found;
        end if;
        begin -- Does no other transaction hold lock 2? CASE fixes the order of the tries.
          if (case when pg_try_advisory_xact_lock(locks, 2) then true
            when not pg_try_advisory_xact_lock_shared(locks, 2) then true
            else pg_try_advisory_xact_lock(locks, 2) end) then -- The first try may have met a transaction that only asked the same.
            raise no_data_found;
          end if;
        exception when no_data_found then -- None is silent. Is another writer committing its notification?
          select distinct true into strict is_committing from pg_locks where granted group by pid -- If none is, this raises.
          having bool_or((locktype, classid, objid) = ('object', 'pg_database'::regclass, 0)) -- This is the lock of NOTIFY.
            and bool_or((classid, objsubid, database) = (locks::oid, 2, (select oid from pg_database where datname = current_database())));
          perform pg_try_advisory_xact_lock_shared(locks, 2);
        end;
        return row_id;
      exception when no_data_found then
        perform pg_try_advisory_xact_lock_shared(locks, 3);
      end;
    end if;
  exception when insufficient_privilege then null;
  end;
  perform pg_notify('holt_outbox', '');
  return row_id;
end $$;

-- Enqueue a job when this transaction commits.
create or replace function holt.put(queue text, body jsonb, id text default null, key text default null, tenant text default null,
  priority integer default null, delay interval default null, at timestamptz default null, expires interval default null,
  traceparent text default null, tracestate text default null)
returns uuid language plpgsql as $$ begin
  return holt.outbox_add('put', holt.outbox_check('queue', queue, 255, true), body, given_id => holt.outbox_check('id', id, 1024),
    key => holt.outbox_check('key', key, 1024), tenant => holt.outbox_check('tenant', tenant, 255),
    priority => priority, delay => delay, at => at, expires => expires, traceparent => traceparent, tracestate => tracestate);
end $$;

-- Start a run when this transaction commits.
create or replace function holt.start(workflow text, id text, input jsonb default null, key text default null,
  tenant text default null, priority integer default null, delay interval default null, at timestamptz default null,
  key_seed text default null, traceparent text default null, tracestate text default null)
returns uuid language plpgsql as $$ begin
  return holt.outbox_add('start', holt.outbox_check('workflow', workflow, 100, true), input, run => holt.outbox_check('id', id, 255, true),
    key => holt.outbox_check('key', key, 1024), tenant => holt.outbox_check('tenant', tenant, 255),
    priority => priority, delay => delay, at => at, key_seed => holt.outbox_check('key_seed', key_seed, 1024),
    traceparent => traceparent, tracestate => tracestate);
end $$;

-- Send a signal to a run when this transaction commits. It waits for that run, at most for `expires`.
create or replace function holt.signal(workflow text, run text, name text, value jsonb default null, id text default null,
  expires interval default null, traceparent text default null, tracestate text default null)
returns uuid language plpgsql as $$ begin
  return holt.outbox_add('signal', holt.outbox_check('workflow', workflow, 100, true), value,
    run => holt.outbox_check('run', run, 255, true), signal => holt.outbox_check('name', name, 200, true),
    given_id => holt.outbox_check('id', id, 200), expires => expires, traceparent => traceparent, tracestate => tracestate);
end $$;

-- Erase the data of a row. The relay passes over it from then on, also after a restore.
create or replace function holt.erase(serial bigint) returns boolean language plpgsql as $$ begin
  update holt.outbox o set kind = 'erased', run = null, signal = null, body = null, given_id = null, key = null, tenant = null,
    key_seed = null, traceparent = null, tracestate = null where o.serial = erase.serial;
  return found;
end $$;

-- For the relay: number and date the next committed rows, if it has read all rows that have a number.
create or replace function holt.outbox_number(last_read bigint, most integer, cluster_time float8, is_held boolean,
  out last bigint, out trimmed bigint)
language plpgsql set enable_seqscan = off set jit = off as $$
declare
  utc timestamp := to_timestamp(cluster_time) at time zone 'UTC';
  must_look_again boolean := false; -- An open transaction is silent, or has yet to decide.
begin
  begin
    must_look_again := not pg_try_advisory_xact_lock(hashtext('holt.outbox'), 1);
    raise no_data_found; -- This releases the lock.
  exception when no_data_found or insufficient_privilege then
    if must_look_again then
      notify holt_outbox;
    end if;
  end;
  select n.last, n.trimmed into strict last, trimmed from holt.outbox_numbers n;
  if last <> last_read then
    return;
  elsif not exists (select from holt.outbox o where o.number is null) then
    if must_look_again then
      perform pg_sleep(0.025); -- This delays the notification, and so paces the turns.
    end if;
    return;
  end if;
  select n.last, n.trimmed into strict last, trimmed from holt.outbox_numbers n for update;
  if last <> last_read then
    return;
  end if;
  if current_setting('synchronous_commit') = 'off' then -- A crash must not take back a number that the cluster has seen.
    perform set_config('synchronous_commit', 'on', true);
  end if;
  with fresh as (
    select o.ctid as address, row_number() over (order by o.number, o.serial) as place
    from holt.outbox o where o.number is null order by o.number, o.serial limit most
  ), numbered as (
    update holt.outbox o set number = last_read + fresh.place, dated = to_timestamp(cluster_time), kept_since = now(),
      written = to_timestamp(cluster_time - greatest(date_part('epoch', now() - o.created), 0)), was_held = is_held,
      -- Months and years become days, by the calendar.
      delay = ]] .. IN_DAYS:gsub("$span", "o.delay") .. [[,
      expires = ]] .. IN_DAYS:gsub("$span", "o.expires") .. [[

    from fresh where o.ctid = fresh.address returning o.number
  )
  select coalesce(max(number), last_read) into last from numbered;
  update holt.outbox_numbers set last = outbox_number.last;
end $$;
]]

---One row, with `is_complete`: whether the database has all that applications and the relay need.
M.IS_COMPLETE = [[select exists (select from holt.outbox_numbers) and to_regclass('holt.outbox') is not null
  and array_agg(proname::text) @> '{outbox_check, outbox_add, put, start, signal, erase, outbox_number}' as is_complete
  from pg_proc where pronamespace = 'holt'::regnamespace]]

-- A standby may lack rows, which the relay would take for deleted. So each query begins with a write of no row. A load balancer such as
-- Pgpool-II then sends it to the primary, and a standby refuses it.
local ON_PRIMARY = "with on_primary as (update holt.outbox_numbers set last = last where false) "

---$1: the last number that was read; $2: the most rows; $3: the cluster's time; $4: the number of the last relayed row;
---$5: the value for `was_held`.
---One row, with `last`, `trimmed`, `last_id`: the id of row $4, and `db_time`: the database's time.
M.NUMBER = ON_PRIMARY .. [[select last, trimmed, (select id from holt.outbox where number = $4 limit 1) as last_id,
  date_part('epoch', now()) as db_time from holt.outbox_number($1, $2, $3, $5)]]

-- The subquery `filled` stops at its first row, so the server does not unpack the bodies behind it.
local SELECT = ON_PRIMARY .. [[, asked as (select * from holt.outbox where $condition), filled as (
    select number from (
      select number, sum(coalesce(octet_length(body::text), 0) + octet_length(concat(target, run, signal, given_id, key, tenant, key_seed,
        traceparent, tracestate))) over (order by number rows unbounded preceding) as bytes from asked
    ) sums where bytes >= $bytes limit 1
  )
  select number, id, kind, target, run, signal, given_id, key, tenant, priority, key_seed, has_started,
    case when octet_length(body::text) <= $body then body::text end as body,
    case when octet_length(body::text) > $body then 'its body has more than $body bytes' end as failure,
    date_part('epoch', dated) as dated, date_part('epoch', delay) as delay, date_part('epoch', at) as at,
    date_part('epoch', expires) as expires, date_part('epoch', written) as written, was_held, traceparent, tracestate
  from asked where number <= coalesce((select number from filled), number) order by number]]

---@param condition string
---@return string
local function select_where(condition)
  return (SELECT:gsub("$(%a+)", { condition = condition, bytes = M.READ_BYTES, body = M.BODY_MAX }))
end

---The first $3 rows with a number above $1, and up to $2. READ_BYTES may end them sooner.
M.READ = select_where("number > $1 and number <= $2 order by number limit $3")

---The rows with the numbers in the list $1. READ_BYTES may end them sooner.
M.READ_AGAIN = select_where("number = any($1::int8[])")

---Of the row with the number $1, the columns that say which rows must wait for it.
M.READ_LANE = ON_PRIMARY .. [[select number, id, date_part('epoch', dated) as dated, kind, target, run, key
  from holt.outbox where number = $1]]

---Of the row with the number $1, only columns without text.
M.READ_ID = ON_PRIMARY .. "select number, id, date_part('epoch', dated) as dated from holt.outbox where number = $1"

---One row with the `age` of the first row after number $1, in seconds; or none.
M.AGE = ON_PRIMARY .. [[select date_part('epoch', clock_timestamp() - created) as age
  from holt.outbox where number > $1 order by number limit 1]]

---The `number` and `age` of the rows with the numbers $1.
M.AGES = ON_PRIMARY .. [[select number, date_part('epoch', clock_timestamp() - created) as age
  from holt.outbox where number = any($1::int8[])]]

---One row, with the `at` and `number` of the last answer. Both are null in the schema of release 0.5.
M.ANSWERED = ON_PRIMARY .. [[select (n ->> 'answered_at')::float8 as at, (n ->> 'answered_number')::int8 as number
  from holt.outbox_numbers o, to_jsonb(o) n]]

---The waits that were due before the time $1 are about to time out. They know the rows up to the number $2.
M.ANSWER = "update holt.outbox_numbers set answered_at = $1, answered_number = $2"

---One row with the `count` of the rows that have a number, and are not erased. `asides` counts those of them that have an error.
M.COUNT = ON_PRIMARY .. [[select count(*) as count, count(error) as asides
  from holt.outbox where number is not null and kind <> 'erased']]

---Give the rows with the numbers $1 the errors $2. An empty text removes the error.
M.MARK = [[update holt.outbox o set error = nullif(m.error, ''), kept_since = now()
  from unnest($1::int8[], $2::text[]) m (number, error) where o.number = m.number and o.error is distinct from nullif(m.error, '')]]

---Let the signals with the numbers $1 count from the times $2.
M.POSTDATE = [[update holt.outbox o set written = to_timestamp(m.time)
  from unnest($1::int8[], $2::float8[]) m (number, time) where o.number = m.number]]

---Note that the rows with the numbers $1 have started their runs.
M.MARK_STARTED = "update holt.outbox set has_started = true where number = any($1::int8[]) and has_started is null"

---Remove the errors of all rows but those with the numbers $1.
M.UNMARK_OTHERS = "update holt.outbox set error = null, kept_since = now() where error is not null and number <> all($1::int8[])"

---Of the first $3 relayed rows below number $1, delete those that were kept for $2 seconds. One row, with their `count`.
M.TRIM = [[with oldest as (
    select serial, kept_since from holt.outbox where number < $1 and error is null order by number limit $3
  ), gone as (
    delete from holt.outbox where serial = any(array(select serial from oldest where kept_since < now() - make_interval(secs => $2)))
    returning number
  ), noted as (
    update holt.outbox_numbers set trimmed = greatest(trimmed, (select max(number) from gone)) where exists (select from gone)
  )
  select count(*) as count from gone]]

return M
