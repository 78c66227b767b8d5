// drizzle.mjs PORT: tests drizzle-kit's push and pull, also on the tables that table_models.py leaves behind.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import pg from 'pg'

const here = dirname(fileURLToPath(import.meta.url))
const url = `postgres://admin:secret@127.0.0.1:${process.argv[2]}/alluvium`
const work = mkdtempSync(join(tmpdir(), 'drizzle-'))
process.on('exit', () => rmSync(work, { recursive: true }))

// kit runs a drizzle-kit command and returns its output. A failed push exits with status 0, so callers must check the output.
function kit(command, config, version) {
  const file = join(work, 'drizzle.config.json')
  writeFileSync(file, JSON.stringify({ dialect: 'postgresql', dbCredentials: { url }, ...config }))
  const env = { ...process.env, SCHEMA_VERSION: version }
  return execFileSync(join(here, 'node_modules/.bin/drizzle-kit'), [...command, '--config', file], { cwd: here, env, encoding: 'utf8' })
}

function pushTwice(version) {
  const push = () => kit(['push', '--force'], { schema: './drizzle-schema.mjs', schemaFilter: ['cinema'], verbose: true }, version)
  assert.match(push(), /Changes applied/)
  assert.match(push(), /No changes detected/)
}

const db = new pg.Client(url)
await db.connect()
const rows = async (text) => (await db.query({ text, rowMode: 'array' })).rows

pushTwice('1')
await db.query(`insert into cinema.halls (name) values ('one'); insert into cinema.seats values (1, 1, 12, '{aisle}')`)
await assert.rejects(db.query('insert into cinema.seats values (1, 0)'), { code: '23514', constraint: 'seat_positive' })
pushTwice('2')
await db.query(`insert into cinema.halls (name) values ('a name of more than ten characters')`)
assert.deepEqual(await rows('select kind, extras from cinema.halls order by id'), [['small', { seats: 0 }], ['large', { seats: 0 }]])
await assert.rejects(db.query('insert into cinema.seats (hall, seat, price) select 1, 2, price from cinema.seats'), { code: '23505', constraint: 'one_price' })

const out = join(work, 'pulled')
kit(['pull'], { out, schemaFilter: ['cinema', 'public'], tablesFilter: ['halls', 'seats', 'tickets', 'model_*'] })
const { tables } = JSON.parse(readFileSync(join(out, 'meta/0000_snapshot.json')))
const seats = tables['cinema.seats']
assert.deepEqual(Object.values(seats.columns).map((c) => c.type), ['integer', 'integer', 'numeric(8, 2)', 'text[]'])
assert.deepEqual(seats.compositePrimaryKeys.seats_hall_seat_pk?.columns, ['hall', 'seat'])
assert.deepEqual([seats.foreignKeys.seat_in_hall.tableTo, seats.foreignKeys.seat_in_hall.onDelete], ['halls', 'cascade'])
assert.deepEqual([Object.keys(seats.checkConstraints), Object.keys(seats.indexes)], [['seat_positive'], ['one_price']])
assert.deepEqual(Object.keys(tables['cinema.halls'].uniqueConstraints), ['halls_name_unique'])
assert.equal(tables['cinema.halls'].indexes.halls_by_token.isUnique, true)
assert.equal(tables['cinema.tickets'].columns.id.identity.type, 'always')

const models = await rows(`select tablename, exists (select from pg_index where indrelid = tablename::regclass and indisprimary) from pg_tables where tablename ~ '^model_'`)
assert.ok(models.length > 0, 'table_models.py has not run')
for (const [name, keyed] of models) {
  const { columns: { id, v }, compositePrimaryKeys } = tables[`public.${name}`]
  const inKey = id.primaryKey || Object.values(compositePrimaryKeys).some((key) => key.columns.includes('id'))
  assert.deepEqual([name, id.type, inKey, v.type], [name, 'integer', keyed, 'text'])
}
await db.query('drop schema cinema cascade')
await db.end()
console.log(`drizzle-kit pushes without a second diff, and pulls ${models.length} table models`)
