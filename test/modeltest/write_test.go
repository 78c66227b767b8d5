package modeltest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"mime/multipart"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// The generated timestamps are in expiredYear or retainedYear. Retention is configured to delete
// rows before cutoffYear.
const (
	expiredYear  = 2001
	cutoffYear   = 2010
	retainedYear = 2020
	hoursPerDay  = 3 // few distinct times, so that rows tie in comparisons and in rollups
)

func timeText(year, day, hour int) string {
	return time.Date(year, 1, 1+day, hour, 0, 0, 0, time.UTC).Format(time.DateTime)
}

// newRows returns the rows of a step. The rows of one step draw on a narrow range of each column's
// values, so that segments differ in their statistics.
func (r *runner) newRows(st step, columns []column) (rows []row) {
	year, day := pick(st.seed, "year", expiredYear, retainedYear), 0
	if r.model == hybridModel {
		// Write to the first day that has not been moved to the OFFLINE table yet. Rows for earlier
		// days would count as late arrivals.
		year, day = retainedYear, r.movedDays
	}
	// If similar is set, the rows are copies of one shared row, each with one column changed.
	similar := st.seed.chance("similar", 35)
	for _, s := range st.rows {
		values := map[int]string{}
		varying, _ := pickColumn(s, columns, nil)
		for _, c := range columns {
			batch, cell := st.seed.nth(c.id), s.nth(c.id)
			if similar && c.id != varying.id && (c.id != idColumn || !r.hasKey()) {
				cell = batch.derive("shared")
			}
			draw := func(n int) int {
				return (batch.intn("first", n) + cell.intn("offset", pick(batch, "range", 1, 2, n, n))) % n
			}
			switch {
			case c.id == idColumn && r.hasKey():
				values[c.id] = strconv.Itoa(cell.intn("key", r.keys))
			case c.id == idColumn:
				values[c.id] = strconv.Itoa(draw(r.keys))
			case c.id == timeColumn:
				values[c.id] = timeText(year, day, draw(hoursPerDay))
			case c.id == numberColumn:
				values[c.id] = strconv.Itoa(draw(8))
			case c.hasDefault || !cell.chance("null", pick(batch, "nulls", c.nullPercent, c.nullPercent, c.nullPercent, 0, 100)):
				values[c.id] = c.typ.values[draw(len(c.typ.values))]
			}
		}
		if !r.frozenKeys[values[idColumn]] {
			rows = append(rows, r.renew(row{values: values, tombstone: r.hasTombstones() && s.chance("tombstone", 12)}))
		}
	}
	return rows
}

// renew returns a copy of a row with a new serial number.
func (r *runner) renew(old row) row {
	r.serial++
	old.serial = r.serial
	return old
}

func (r *runner) insert(st step) error {
	if r.hasStream() && (!r.writable || st.seed.chance("stream", 50)) {
		return r.produce(st)
	}
	if r.hasKey() && !r.writable && r.model != temporalModel && r.inTransaction(r.session(st)) && r.tx.snapshot != nil {
		return r.writePlanned(st, r.planSnapshotInsert)
	}
	return r.writePlanned(st, r.planInsert)
}

func (r *runner) modify(st step) error { return r.writePlanned(st, r.planModify) }

func (r *runner) writePlanned(st step, plan func(step, table) statement) error {
	session := r.session(st)
	if view, ok := r.view(session); ok {
		if s := plan(st, view); s.sql != "" {
			return r.write(st, session, s)
		}
	}
	return nil
}

func tuple(r row, columns []column) string {
	return join(columns, ", ", func(c column) string { return quote(r.get(c.id)) })
}

// period returns a random period of valid time, as days and as SQL.
func period(s seed) (from, to int, fromSQL, toSQL string) {
	from = s.intn("from", validDays)
	to = from + 1 + s.intn("days", validDays-from)
	if toSQL = quote(dayText(to)); to == validDays {
		toSQL = "'infinity'"
	}
	return from, to, quote(dayText(from)), toSQL
}

func (r *runner) planInsert(st step, view table) statement {
	rows, names := r.newRows(st, view.columns), join(view.columns, ", ", columnName)
	if len(rows) == 0 {
		return statement{}
	}
	if r.model == temporalModel {
		var days []row
		var tuples []string
		for i, fact := range rows {
			from, to, fromSQL, toSQL := period(st.rows[i])
			tuples = append(tuples, fmt.Sprintf("(%s, %s, %s)", tuple(fact, view.columns), fromSQL, toSQL))
			for fact.day = from; fact.day < to; fact.day++ {
				days = append(days, r.renew(fact))
			}
		}
		return statement{
			sql:    fmt.Sprintf("PUT INTO %s (%s, vf, vt) VALUES %s", r.name, names, strings.Join(tuples, ", ")),
			change: view.insert(r.definition, days),
		}
	}
	if r.writable {
		tuples := join(rows, ", ", func(r row) string { return fmt.Sprintf("(%s, %t)", tuple(r, view.columns), r.tombstone) })
		return statement{sql: fmt.Sprintf("INSERT INTO %s (%s, gone) VALUES %s", r.name, names, tuples), change: r.appendVersions(rows)}
	}
	var s statement
	var onConflict string
	switch form := st.seed.intn("conflict", 8); {
	case r.model != keyedModel:
		s.change = view.insert(r.definition, rows)
	case form == 0:
		s.change = change{added: rows}
		if _, ok := view.apply(true, s.change); !ok {
			s.wantError = sqlerr.UniqueViolation
		}
	case form < 3:
		s.change, onConflict = view.upsert(rows, keepOld), " ON CONFLICT DO NOTHING"
	default:
		// Keep only the last row of each key, because ON CONFLICT DO UPDATE must not affect a row
		// twice.
		rows = table{}.upsert(rows, keepNew).added
		s.change = view.upsert(rows, keepNew)
		onConflict = " ON CONFLICT (id) DO UPDATE SET " + join(view.columns[1:], ", ", func(c column) string { return c.name + " = excluded." + c.name })
	}
	tuples := join(rows, ", ", func(r row) string { return "(" + tuple(r, view.columns) + ")" })
	s.sql = fmt.Sprintf("INSERT INTO %s (%s) VALUES %s%s", r.name, names, tuples, onConflict)
	return s
}

// planSnapshotInsert plans an INSERT into a table with a key under REPEATABLE READ. As in
// PostgreSQL, the latest state decides whether a key is taken, even if the snapshot disagrees:
//
//   - A key that another session has deleted is free. After inserting it, the transaction sees both
//     its own row and the snapshot's, and an INSERT that would update the key may fail with 40001.
//   - A key that another session has inserted is taken. A plain INSERT fails with 23505. Any other
//     INSERT fails with 40001, because it would act on a row that the transaction cannot see.
//   - If another session has replaced the row of a key, the statement acts on the snapshot's row.
//     If the statement changes that row, COMMIT must fail.
func (r *runner) planSnapshotInsert(st step, view table) statement {
	latest := r.tx.latest(r.committed)
	current := serials(latest.rows)
	// holders has one row for each key that is taken.
	holders := table{columns: view.columns}
	var invisible []row
	for _, holder := range latest.rows {
		versions := filter(view.rows, holder.sameKey)
		if len(versions) == 0 {
			invisible = append(invisible, holder)
		} else {
			// The last version is the transaction's own row, if it has one.
			holder = versions[len(versions)-1]
		}
		if !slices.ContainsFunc(holders.rows, holder.sameKey) {
			holders.rows = append(holders.rows, holder)
		}
	}
	s := r.planInsert(st, holders)
	for _, incoming := range r.newRows(st, view.columns) {
		switch {
		case slices.ContainsFunc(invisible, incoming.sameKey):
			r.coverage["insert of a key added after the snapshot"]++
			s.wantError = cmp.Or(s.wantError, sqlerr.SerializationFailure)
		case slices.ContainsFunc(view.rows, func(old row) bool { return old.sameKey(incoming) && !current[old.serial] }):
			r.coverage["insert of a key changed after the snapshot"]++
		}
	}
	return s
}

// planModify returns a random statement that acts on the rows matching a predicate, such as an
// UPDATE or DELETE.
func (r *runner) planModify(st step, view table) statement {
	if r.writable {
		return r.planVersions(st, view)
	}
	s, target := st.seed, r.name
	p := newPredicate(s, view.columns)
	matched := p.filter(view.rows)
	if r.model == temporalModel && s.chance("portion", 70) {
		from, to, fromSQL, toSQL := period(s)
		target += fmt.Sprintf(" FOR PORTION OF VALID_TIME FROM %s TO %s", fromSQL, toSQL)
		matched = filter(matched, func(r row) bool { return from <= r.day && r.day < to })
	}
	derive := func(f func(row) row) (rows []row) {
		for _, old := range matched {
			rows = append(rows, r.renew(f(old)))
		}
		return rows
	}
	c, hasRandom := pickColumn(s.derive("target"), view.columns, isRandom)
	switch form := s.intn("statement", 20); {
	case form == 0:
		return statement{sql: "TRUNCATE " + r.name, change: change{truncates: true, removed: view.rows}}
	case form < 3 && r.model == appendModel && len(matched) < 200:
		return statement{
			sql:    fmt.Sprintf("INSERT INTO %[1]s SELECT * FROM %[1]s WHERE %s", r.name, p.sql),
			change: change{added: derive(func(old row) row { return old })},
		}
	case form < 8:
		return statement{sql: fmt.Sprintf("DELETE FROM %s WHERE %s", target, p.sql), change: change{removed: matched}}
	case form < 11 || !hasRandom:
		return statement{sql: fmt.Sprintf("UPDATE %s SET n = n + 1 WHERE %s", target, p.sql), change: change{
			removed: matched, added: derive(func(old row) row { return old.with(numberColumn, strconv.Itoa(old.integer(numberColumn)+1)) }),
		}}
	}
	v := pick(s, "value", append([]string{null}, c.typ.values...)...)
	return statement{sql: fmt.Sprintf("UPDATE %s SET %s = %s WHERE %s", target, c.name, quote(v), p.sql), change: change{
		removed: matched, added: derive(func(old row) row { return old.with(c.id, v) }),
	}}
}

// planVersions is planModify for a table that both a stream and SQL write. Its statements append a
// version of each matching row.
func (r *runner) planVersions(st step, view table) statement {
	p := newPredicate(st.seed, view.columns)
	write := func(action string, edit func(row) row) statement {
		var versions []row
		for _, version := range p.filter(view.visible()) {
			for _, c := range view.columns {
				if r.model == partialModel && isRandom(c) && c.strategy != "FORCE_OVERWRITE" {
					version = version.with(c.id, null)
				}
			}
			versions = append(versions, r.renew(edit(version)))
		}
		return statement{sql: action + " WHERE " + p.sql, change: r.appendVersions(versions)}
	}
	c, assignable := pickColumn(st.seed.derive("target"), view.columns, func(c column) bool {
		return isRandom(c) && (c.strategy == "" || c.strategy == "FORCE_OVERWRITE")
	})
	switch form := st.seed.intn("statement", 3); {
	case form == 0:
		return write("DELETE FROM "+r.name, func(old row) row { old.tombstone = true; return old })
	case form == 1 || !assignable:
		return write("UPDATE "+r.name+" SET n = n + 1", func(old row) row { return old.with(numberColumn, strconv.Itoa(old.integer(numberColumn)+1)) })
	}
	v := pick(st.seed, "value", append([]string{null}, c.typ.values...)...)
	return write(fmt.Sprintf("UPDATE %s SET %s = %s", r.name, c.name, quote(v)), func(old row) row { return old.with(c.id, v) })
}

func (r *runner) appendVersions(rows []row) change {
	return change{added: rows, resolvedBy: &r.definition}
}

// toJSON encodes a row for a stream or a file. Half of the NULLs become JSON nulls, and the other
// half are omitted.
func toJSON(r row, columns []column) string {
	var fields []string
	for _, c := range columns {
		value := "null"
		if v := r.get(c.id); v != null {
			value = c.typ.toJSON(v)
		} else if (r.serial+c.id)%2 == 0 {
			continue
		}
		fields = append(fields, fmt.Sprintf("%q:%s", c.name, value))
		if c.field != c.name {
			// A renamed column of a stream table still reads the JSON field with its original name.
			fields = append(fields, fmt.Sprintf("%q:%s", c.field, value))
		}
	}
	if r.tombstone {
		fields = append(fields, `"gone":true`)
	}
	return "{" + strings.Join(fields, ",") + "}"
}

// produce sends rows to the table's topic and waits until the node has consumed them. Upsert or
// deduplication can hide a new row, so produce waits for a marker row at the end of each partition
// instead. The marker is a copy of the partition's last row with a new, negative key.
func (r *runner) produce(st step) error {
	columns := r.committed.columns
	byPartition := make([][]row, r.partitions)
	for _, next := range r.newRows(st, columns) {
		partition := next.integer(idColumn) % r.partitions
		byPartition[partition] = append(byPartition[partition], next)
	}
	var records []*kgo.Record
	var all []row
	firstMarker := r.markers + 1
	for partition, rows := range byPartition {
		if len(rows) == 0 {
			continue
		}
		r.markers++
		marker := r.renew(rows[len(rows)-1].with(idColumn, strconv.Itoa(-r.markers)))
		marker.tombstone = false
		for _, next := range append(rows, marker) {
			record := toJSON(next, columns)
			r.comment("produce to partition %d: %s", partition, record)
			records, all = append(records, &kgo.Record{Topic: r.name, Partition: int32(partition), Value: []byte(record)}), append(all, next)
		}
	}
	if err := r.cluster.producer.ProduceSync(context.Background(), records...).FirstErr(); err != nil {
		return err
	}
	r.coverage["produce"]++
	if err := r.commit(otherSession, r.committed.insert(r.definition, all)); err != nil {
		return err
	}
	return r.await(fmt.Sprintf("SELECT count(*) >= %d FROM %s WHERE id <= %d", r.markers+1-firstMarker, r.name, -firstMarker))
}

// load loads rows from a file.
func (r *runner) load(st step) error {
	rows := r.newRows(st, r.committed.columns)
	if len(rows) == 0 {
		return nil
	}
	// The node skips a file that it has loaded before. Make the contents unique by appending a
	// different number of spaces in each step.
	content := join(rows, "\n", func(next row) string { return toJSON(next, r.committed.columns) }) + strings.Repeat(" ", st.number)
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	file, err := form.CreateFormFile("file", "rows.json")
	if err != nil {
		return err
	}
	if _, err := file.Write([]byte(content)); err != nil {
		return err
	}
	if err := form.Close(); err != nil {
		return err
	}
	line := "POST /ingestFromFile?tableNameWithType=" + r.name + "_OFFLINE"
	r.comment("%s %s", line, strings.Join(strings.Fields(content), " "))
	if err := r.cluster.send(line, form.FormDataContentType(), body.String(), nil); err != nil {
		// As in write, the open transaction can block writers. A load then fails instead of waiting.
		if r.tx != nil && r.tx.alters() && strings.Contains(err.Error(), "locked the table against writers") {
			r.comment("fails with 409")
			r.coverage[st.op.name+" (409)"]++
			return nil
		}
		return err
	}
	r.coverage[st.op.name]++
	if err := r.commit(otherSession, change{added: rows}); err != nil {
		return err
	}
	// A load commits without waiting for the brokers, so poll until its rows are visible.
	return r.await(fmt.Sprintf("SELECT count(*) >= %d FROM %s", len(r.committed.rows), r.name))
}

// race runs writes and seals in parallel with queries. Each query must see the state after some
// prefix of the writes, and that prefix must include every write acknowledged before the query
// began.
func (r *runner) race(st step) error {
	if r.tx != nil {
		return nil
	}
	states, writes := []table{r.committed}, []string{}
	for i := range 6 {
		s, view := st.seed.nth(i), states[len(states)-1]
		plan := pick(s, "write", r.planInsert, r.planModify)
		if next := plan(step{seed: s, rows: []seed{s.nth(0), s.nth(1), s.nth(2)}}, view); next.sql != "" && next.wantError == "" {
			view, _ = view.apply(r.hasKey(), next.change)
			states, writes = append(states, view), append(writes, next.sql)
		}
	}
	r.comment("in parallel: session 2 writes and requests a seal after every other statement, session 1 reads")
	for _, sql := range writes {
		r.record(otherSession, sql)
	}
	var acknowledged atomic.Int64
	writer := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < len(writes) && err == nil; i++ {
			_, err = execute(r.sessions[otherSession], writes[i])
			if acknowledged.Add(1); err == nil && i%2 == 0 {
				err = r.requestSeal()
			}
		}
		writer <- err
	}()
	var err error
	for i := 0; i < 20 && err == nil && int(acknowledged.Load()) < len(writes); i++ {
		q, rows := r.newRead(st.seed.derive("read").nth(i), r.name, r.committed.columns)
		first := int(acknowledged.Load())
		var result [][]string
		if result, err = r.exec(mainSession, q.sql); err != nil {
			break
		}
		last := min(int(acknowledged.Load())+1, len(writes))
		if !slices.ContainsFunc(states[first:last+1], func(t table) bool { return q.verify(result, rows(t)) == nil }) {
			err = fmt.Errorf("no state after %d to %d writes matches; after %[1]d: %[3]w", first, last, q.verify(result, rows(states[first])))
		}
	}
	r.committed = states[len(states)-1]
	r.coverage[st.op.name]++
	return errors.Join(<-writer, err)
}
