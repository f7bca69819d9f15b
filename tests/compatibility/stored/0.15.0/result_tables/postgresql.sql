CREATE TABLE public.batch (
    key text,
    window_start numeric NOT NULL,
    window_end numeric NOT NULL,
    value jsonb,
    kind text,
    partition integer NOT NULL,
    epoch bigint NOT NULL,
    revision bigint,
    key_id text NOT NULL,
    run text
);
CREATE TABLE public.on_kafka (
    key text,
    window_start timestamp with time zone NOT NULL,
    window_end timestamp with time zone NOT NULL,
    value jsonb,
    kind text,
    partition integer NOT NULL,
    epoch bigint NOT NULL,
    revision bigint,
    key_id text NOT NULL,
    run text
);
CREATE TABLE public.on_redis (
    key text,
    window_start timestamp with time zone NOT NULL,
    window_end timestamp with time zone NOT NULL,
    value jsonb,
    kind text,
    partition integer NOT NULL,
    epoch bigint NOT NULL,
    revision bigint,
    key_id text NOT NULL,
    run text
);
CREATE TABLE public.own (
    key text,
    window_start timestamp with time zone NOT NULL,
    window_end timestamp with time zone NOT NULL,
    value jsonb,
    kind text,
    partition integer NOT NULL,
    epoch bigint NOT NULL,
    revision bigint,
    key_id text NOT NULL,
    run text
);
INSERT INTO public.batch VALUES ('a', 0.5, 60, '{"n": 1}', 'on-time', 0, 0, 0, '"a"', 'batch');
INSERT INTO public.on_kafka VALUES ('a', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 2}', 'early', 3, 1, 81, '"a"', 'kafka:events:paths');
INSERT INTO public.on_redis VALUES ('7', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, '7', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('7', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, '"7"', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('0.5', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, '0.5', 'redis:events:paths');
INSERT INTO public.on_redis VALUES (NULL, '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, 'null', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('true', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, '1', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('["a", 1]', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, '["a",1]', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('\xff', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, 'bytes"ff"', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('é\u0000\ud83c', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, '"\u00e9\u0000\ud83c"', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, '"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, '#3d2838acce9ab7eb4804e775bc400a4f4dd86412a16540c9086a13d94029b7dc', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('2026-01-01T00:00:00+00:00', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, 'datetime"2026-01-01T00:00:00+00:00"', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('2026-01-01', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, 'date"2026-01-01"', 'redis:events:paths');
INSERT INTO public.on_redis VALUES ('00000000-0000-0000-0000-000000000007', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"n": 1}', 'on-time', 0, 0, 0, 'UUID"00000000-0000-0000-0000-000000000007"', 'redis:events:paths');
INSERT INTO public.own VALUES ('a', '2026-01-01 00:00:00+00', '2026-01-01 00:01:00+00', '{"at": "2026-01-01T00:00:00+00:00", "of": [1, 2], "ts": "00000_1970-01-01T00:00:00.000005Z_0000_000000000000", "nan": "NaN", "took": 86400.0, "price": 1.10}', 'late', 0, 0, 4, '"a"', 'own:first');
ALTER TABLE ONLY public.batch
    ADD CONSTRAINT batch_pkey PRIMARY KEY (key_id, partition, epoch, window_end, window_start);
ALTER TABLE ONLY public.on_kafka
    ADD CONSTRAINT on_kafka_pkey PRIMARY KEY (key_id, partition, epoch, window_end, window_start);
ALTER TABLE ONLY public.on_redis
    ADD CONSTRAINT on_redis_pkey PRIMARY KEY (key_id, partition, epoch, window_end, window_start);
ALTER TABLE ONLY public.own
    ADD CONSTRAINT own_pkey PRIMARY KEY (key_id, partition, epoch, window_end, window_start);
