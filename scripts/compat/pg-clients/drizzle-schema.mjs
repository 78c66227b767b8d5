// The schema that drizzle.mjs pushes. SCHEMA_VERSION=2 selects a version that alters the tables.
import { sql } from 'drizzle-orm'
import { bigint, check, foreignKey, index, integer, jsonb, numeric, pgSchema, primaryKey, serial, text, timestamp, uniqueIndex, uuid, varchar } from 'drizzle-orm/pg-core'

const altered = process.env.SCHEMA_VERSION === '2'

export const cinema = pgSchema('cinema')

export const halls = cinema.table('halls', {
  id: serial().primaryKey(),
  name: varchar({ length: altered ? 40 : 10 }).notNull().unique(),
  token: uuid().defaultRandom(),
  opened: timestamp({ withTimezone: true }).defaultNow(),
  changed: timestamp().default(sql`CURRENT_TIMESTAMP`),
  kind: altered ? text().default('large').notNull() : text().default('small'),
  ...(altered && { extras: jsonb().default({ seats: 0 }).notNull() }),
}, (t) => [uniqueIndex('halls_by_token').on(t.token)])

export const seats = cinema.table('seats', {
  hall: integer().notNull(),
  seat: integer().notNull(),
  price: altered ? numeric({ precision: 8, scale: 2 }) : integer(),
  tags: text().array().default(['aisle']),
}, (t) => [
  primaryKey({ columns: [t.hall, t.seat] }),
  foreignKey({ name: 'seat_in_hall', columns: [t.hall], foreignColumns: [halls.id] }).onDelete('cascade'),
  check('seat_positive', sql`${t.seat} > 0`),
  ...(altered ? [uniqueIndex('one_price').on(t.price)] : [index('seats_by_price').on(t.price)]),
])

export const tickets = cinema.table('tickets', {
  id: bigint({ mode: 'number' }).primaryKey().generatedAlwaysAsIdentity(),
  hall: integer().references(() => halls.id),
})
