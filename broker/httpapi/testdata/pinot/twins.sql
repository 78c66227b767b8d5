-- Macros for the equivalent DuckDB queries. scripts/compat/pinot-corpus.py also registers Python
-- UDFs.
SET TimeZone = 'UTC';

CREATE VIEW plain AS FROM shop;
CREATE VIEW whole AS FROM stored WHERE COLUMNS(*) IS NOT NULL;
CREATE VIEW numbers AS FROM range(10000) t(n);

-- The value at position size * p / 100.
CREATE MACRO percentile_of(l, p) AS list_sort(l)[least(len(l) * p // 100 + 1, len(l))];
CREATE MACRO distinct_elements(lists) AS list_unique(flatten(lists));
CREATE MACRO first_of_each(l) AS list_filter(l, lambda x, i: list_position(l, x) = i);

-- Conversions from UTC to local time, and from local time to epoch milliseconds.
CREATE MACRO clock(zone, t) AS timezone(zone, t::TIMESTAMPTZ);
CREATE MACRO instant(zone, t) AS epoch_ms(timezone(zone, t));
CREATE MACRO offset_minutes(zone, ms) AS date_diff('minute', epoch_ms(ms), clock(zone, epoch_ms(ms)));
CREATE MACRO bucket(width, t) AS time_bucket(width, t, TIMESTAMP '1970-01-01');

-- Zero-based positions of a substring.
CREATE MACRO occurrences(s, part) AS [i - 1 FOR i IN range(1, length(s) + 1) IF starts_with(s[i:], part)];
CREATE MACRO pieces(s, separator) AS [p FOR p IN string_split(s, separator) IF p <> ''];
CREATE MACRO ngrams(s, n) AS [s[i:i + n - 1] FOR i IN range(1, length(s) - n + 2)];
-- Java's compareTo: the difference between the first differing characters, or else between the
-- lengths.
CREATE MACRO compare_texts(a, b) AS coalesce(
  [unicode(a[i]) - unicode(b[i]) FOR i IN range(1, least(length(a), length(b)) + 1) IF a[i] <> b[i]][1], length(a) - length(b));

-- American Soundex: H and W have no digit, vowels have 0, and equal digits in a row count once.
CREATE MACRO without_repeats(s) AS array_to_string([s[i] FOR i IN range(2, length(s) + 1) IF s[i] <> s[i - 1]], '');
CREATE MACRO soundex(s) AS rpad(upper(s[1]) || replace(without_repeats(
  translate(upper(s), 'AEIOUYBFPVCGJKQSXZDTLMNRHW', '000000111122222222334556')), '0', ''), 4, '0');

-- Hashes of ASCII strings.
CREATE MACRO bytes_of(s) AS [ascii(c)::HUGEINT FOR c IN string_split(s, '')];
CREATE MACRO signed(x, bits) AS (x + (1::HUGEINT << (bits - 1))) % (1::HUGEINT << bits) - (1::HUGEINT << (bits - 1));
CREATE MACRO fnv1(s, basis, prime, bits) AS signed(list_reduce(bytes_of(s), lambda h, b: xor(h * prime % (1::HUGEINT << bits), b), basis::HUGEINT), bits);
CREATE MACRO fnv1a(s, basis, prime, bits) AS signed(list_reduce(bytes_of(s), lambda h, b: xor(h, b) * prime % (1::HUGEINT << bits), basis::HUGEINT), bits);
CREATE MACRO crc32c(s) AS signed(xor(4294967295, list_reduce(
  flatten([[b >> i & 1 FOR i IN range(8)] FOR b IN bytes_of(s)]), lambda crc, b: xor(crc >> 1, xor(crc & 1, b) * 2197175160), 4294967295::HUGEINT)), 32);
CREATE MACRO from_hex_digits(s) AS ('0x' || s)::BIGINT;
-- UUID versions 1 and 6 count 100 ns intervals since 1582-10-15.
CREATE MACRO gregorian_ms(digits) AS from_hex_digits(digits) // 10000 + epoch_ms(TIMESTAMP '1582-10-15');

-- A geohash interleaves longitude and latitude bits, five per character.
CREATE MACRO geohash_digits() AS '0123456789bcdefghjkmnpqrstuvwxyz';
CREATE MACRO geohash_bit(lat, lon, i) AS floor(if(i % 2 = 0, lon / 360 + 0.5, lat / 180 + 0.5) * 2 ** (i // 2 + 1))::BIGINT % 2;
CREATE MACRO geohash(lat, lon, n) AS array_to_string(
  [geohash_digits()[1 + list_sum([geohash_bit(lat, lon, 5 * c + b) << (4 - b) FOR b IN range(5)])::INT] FOR c IN range(n)], '');
CREATE MACRO geohash_centre(s, axis, span) AS span * list_sum(
  [(((strpos(geohash_digits(), s[i // 5 + 1]) - 1) >> (4 - i % 5) & 1) - 0.5) / 2 ** (i // 2 + 1) FOR i IN range(axis, 5 * length(s), 2)]);

-- Funnels: pairs each occurrence of step 1 (a) with the next occurrence of step 2 (b) and then of
-- step 3 (c).
CREATE MACRO rounds(firsts, seconds, thirds) AS TABLE
  SELECT a, list_min([t FOR t IN seconds IF t > a]) AS b, list_min([t FOR t IN thirds IF t > b]) AS c FROM unnest(firsts) u(a);
CREATE MACRO steps_within(width, a, b, c) AS 1 + coalesce(b - a < width, false)::INT + coalesce(c - a < width, false)::INT;
CREATE MACRO durations(d) AS [sign(len(d)), list_avg(d), list_median(d), list_min(d), list_max(d), percentile_of(d, 10)];
