-- top-tags
SELECT tag, count(*), sum(likes) FROM posts, unnest(tags) u (tag) WHERE ts >= {day 0..2} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 20
-- triangles
SELECT count(*) FROM follows a JOIN follows b ON a.followee = b.follower JOIN follows c ON b.followee = c.follower AND c.followee = a.follower
WHERE a.follower > {0..99}
-- mutual-follows
SELECT count(*) FROM follows a JOIN follows b ON a.follower = b.followee AND a.followee = b.follower WHERE a.follower > {0..99}
-- feed-size
SELECT follower, count(*) FROM follows JOIN posts ON account_id = followee WHERE ts >= {day 27..28} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10
-- many-sums
SELECT sum(views + 1), sum(views * 3 + likes), sum(views + 3), sum(views * 5 + likes), sum(views + 5), sum(views * 7 + likes),
  sum(views + 7), sum(views * 9 + likes), sum(views + 9), sum(views * 11 + likes), sum(views + 11), sum(views * 13 + likes),
  sum(views + 13), sum(views * 15 + likes), sum(views + 15), sum(views * 17 + likes), sum(views + 17), sum(views * 19 + likes),
  sum(views + 19), sum(views * 21 + likes), sum(views + 21), sum(views * 23 + likes), sum(views + 23), sum(views * 25 + likes)
FROM posts WHERE ts >= {day 0..2}
-- same-city
SELECT count(*) FROM posts p WHERE EXISTS (
  SELECT 1 FROM posts q WHERE q.likes > {9800..9900} AND (p.city = q.city OR (p.city IS NULL AND q.city IS NULL)))
-- distinct-as-text
SELECT count(DISTINCT CAST(post_id AS text)) FROM posts WHERE ts >= {day 0..2}
-- daily-devices
SELECT CAST(ts AS date), count(DISTINCT device_id) FROM posts WHERE ts >= {day 0..2} GROUP BY 1 ORDER BY 1
-- kinds-by-city
SELECT city, string_agg(DISTINCT kind, ',' ORDER BY kind) FROM posts WHERE ts >= {day 0..2} GROUP BY 1 ORDER BY 1 LIMIT 50
-- first-by-label
SELECT post_id FROM posts WHERE ts >= {day 0..2} ORDER BY upper(region) || '/' || device_id, post_id LIMIT 20
-- either-audience
SELECT count(*) FROM posts WHERE account_id IN (SELECT follower FROM follows WHERE followee < {5000..6000})
OR account_id IN (SELECT account_id FROM accounts WHERE reputation > {100..200})
-- rounded-fees
SELECT country, sum(round(cost * likes * 0.0{11..99}, 2)), sum(round(CAST(tips AS numeric(30, 12)) * 0.{11..99}, 2)) FROM posts GROUP BY 1 ORDER BY 1
-- correlated-filter
SELECT plan, count(*), sum(tips) FROM posts JOIN accounts USING (account_id)
WHERE country = 'country-0' AND region = 'region-0' AND city = 'city-{0..9}' GROUP BY 1 ORDER BY 1
-- tags-per-post
SELECT sum(array_length(tags, 1)) FROM posts WHERE ts >= {day 0..2}
-- tip-ratios
SELECT country, sum(tips / cost), sum(tips / {100..999}.0) FROM posts GROUP BY 1 ORDER BY 1
-- day-of-month
SELECT count(*), sum(likes) FROM posts WHERE CAST(trunc(extract(day FROM ts)) AS integer) = {2..20}
-- active-regions
SELECT count(*) FROM posts p WHERE city <> 'city-{700..799}' AND EXISTS (
  SELECT 1 FROM posts q WHERE q.region = p.region AND q.cost > 7.8 AND CAST(trunc(extract(day FROM q.ts)) AS integer) = 20)
