// clients.mjs PORT: tests the node-postgres and postgres.js drivers.
import assert from 'node:assert/strict'
import pg from 'pg'
import Cursor from 'pg-cursor'
import postgres from 'postgres'

const at = { host: '127.0.0.1', port: Number(process.argv[2]), user: 'admin', password: 'secret', database: 'alluvium' }

const one = new pg.Client(at)
await one.connect()
await one.query('create table by_node (id int, doc jsonb, at timestamptz)')
const when = new Date('2024-02-29T12:00:00Z')
await one.query('insert into by_node select g, $1, $2 from generate_series(1, 300) g', [{ a: [1, null] }, when])
const { rows } = await one.query('select * from by_node where id = any($1) order by id', [[1, 2]])
assert.deepEqual(rows[1], { id: 2, doc: { a: [1, null] }, at: when })
const cursor = one.query(new Cursor('select id from by_node order by id'))
assert.equal((await cursor.read(120)).length, 120)
assert.equal((await cursor.read(500)).length, 180)
await cursor.close()
await assert.rejects(one.query('select nosuch from by_node'), { code: '42703' })
await one.end()

const sql = postgres({ ...at, max: 2 })
assert.deepEqual([...(await sql`select id, doc->'a' as a from by_node where id in ${sql([3])}`)], [{ id: 3, a: [1, null] }])
await sql.begin(async (tx) => {
  await tx`insert into by_node ${tx([{ id: 301 }, { id: 302 }], 'id')}`
  assert.equal((await tx`select count(*)::int as n from by_node`)[0].n, 302)
})
let read = 0
await sql`select * from by_node`.cursor(100, (part) => { read += part.length })
assert.equal(read, 302)
await sql`drop table by_node`
await sql.end()
console.log('node-postgres and postgres.js read and write')
