-- One table uses the cluster key, and the other has its own key. Both have sealed and unsealed rows.
\POST /cluster/configs {"alluvium.tasks": "off"}
CREATE TABLE events (id int, pad text) WITH (stream = kafka, stream.brokers = 'kafka:9092', stream.topic = events)
CREATE TABLE notes (id int PRIMARY KEY, note text) WITH SYSTEM VERSIONING WITH (encryption_key = 'file:table')
\produce events SELECT '{"id": 1}'
PUT INTO notes VALUES (1, 'sealed')
\await SELECT sum(id) FROM events => 1
\POST /tables/events/forceCommit
\POST /tables/notes/forceCommit
-- A wipe takes a Raft snapshot.
\POST /v1/wipe
\sleep 5m
-- The journal and the block object each span more than one encrypted chunk.
\produce events SELECT json_build_object('id', 2, 'pad', repeat('x', 18000))
PUT INTO notes VALUES (2, 'small')
PUT INTO notes VALUES (3, repeat('large ', 3000))
\save receipt.json RECEIPT FOR SELECT id, length(note) FROM notes
\sleep 30s

\freeze

\await SELECT sum(id), sum(length(pad)) FROM events => 3|18000
\await SELECT left(note, 5), length(note) FROM notes ORDER BY id => seale|6; small|5; large|18000
PUT INTO notes VALUES (1, 'new')
SELECT note FROM notes FOR SYSTEM_TIME ALL WHERE id = 1 ORDER BY _sys_from => sealed; new
