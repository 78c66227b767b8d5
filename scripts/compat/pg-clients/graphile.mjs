// graphile.mjs PORT: tests PostGraphile, which generates a GraphQL schema from the catalog.
import assert from 'node:assert/strict'
import graphql from 'graphql'
import pg from 'pg'
import postgraphile from 'postgraphile'

const pool = new pg.Pool({ host: '127.0.0.1', port: Number(process.argv[2]), user: 'admin', password: 'secret', database: 'alluvium' })
await pool.query('create schema graph')
await pool.query('create table graph.author (id int primary key, name text not null)')
await pool.query('create table graph.book (id int primary key, title text, author_id int references graph.author (id))')
await pool.query("insert into graph.author values (1, 'Ann')")
await pool.query("insert into graph.book values (7, 'Silt', 1)")

const schema = await postgraphile.createPostGraphileSchema(pool, 'graph')
async function ask(source) {
  const answer = await postgraphile.withPostGraphileContext({ pgPool: pool }, (context) => graphql.graphql(schema, source, null, context))
  assert.equal(answer.errors, undefined, source)
  return JSON.parse(JSON.stringify(answer.data))
}

assert.deepEqual(await ask('{ allAuthors { nodes { name booksByAuthorId { totalCount nodes { title } } } } }'),
  { allAuthors: { nodes: [{ name: 'Ann', booksByAuthorId: { totalCount: 1, nodes: [{ title: 'Silt' }] } }] } })
assert.deepEqual(await ask('{ bookById(id: 7) { authorByAuthorId { name } } }'), { bookById: { authorByAuthorId: { name: 'Ann' } } })
await pool.query('drop schema graph cascade')
await pool.end()
console.log('PostGraphile makes a schema of the catalog and answers')
