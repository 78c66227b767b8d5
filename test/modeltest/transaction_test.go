package modeltest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// lockNotAvailable is the SQLSTATE of a lock timeout.
const lockNotAvailable = "55P03"

// A transaction is the model of the main session's open transaction.
//
// The model does not predict serialization failures. It permits one after any concurrent activity,
// requires one if the changes conflict, and otherwise expects all changes to be applied.
type transaction struct {
	// snapshot is the state that REPEATABLE READ sees. It is nil under READ COMMITTED.
	snapshot *table
	changes  []change
	// savepoint is the number of changes at the savepoint, or nil if there is none.
	savepoint *int
	// mayFail is true if a serialization failure is acceptable, because another commit or
	// background work has happened during the transaction.
	mayFail bool
	// mustFail is true if both sessions have altered the table.
	mustFail bool
	// unspecified is true if the documentation does not say what the transaction sees. The program
	// then skips the transaction's remaining statements and only checks the outcome of COMMIT.
	unspecified bool
}

func (tx *transaction) truncates() bool {
	return slices.ContainsFunc(tx.changes, func(c change) bool { return c.truncates })
}

func (tx *transaction) alters() bool {
	return slices.ContainsFunc(tx.changes, func(c change) bool { return c.alteration != nil })
}

// latest returns the committed state with the transaction's changes. Unlike table.apply, it
// tolerates conflicts, which a snapshot transaction does not have to notice before COMMIT.
func (tx *transaction) latest(committed table) table {
	t := committed
	for _, c := range tx.changes {
		exists := serials(t.rows)
		c.removed = filter(c.removed, func(r row) bool { return exists[r.serial] })
		t, _ = t.apply(false, c)
	}
	return t
}

func (r *runner) session(st step) int {
	if st.concurrent {
		return otherSession
	}
	return mainSession
}

func (r *runner) inTransaction(session int) bool { return session == mainSession && r.tx != nil }

// mayFail reports whether err is a serialization failure that the model permits in the session's
// current state.
func (r *runner) mayFail(session int, err error) bool {
	return r.inTransaction(session) && r.tx.mayFail && hasState(err, sqlerr.SerializationFailure)
}

// view returns the table as a session sees it. ok is false if that is unspecified, or if the
// transaction conflicts with a concurrent one.
func (r *runner) view(session int) (_ table, ok bool) {
	switch {
	case !r.inTransaction(session):
		return r.committed, true
	case r.tx.unspecified:
		return table{}, false
	case r.tx.snapshot != nil:
		// A snapshot may show a key twice (see planSnapshotInsert).
		return r.tx.snapshot.apply(false, r.tx.changes...)
	}
	return r.committed.apply(r.hasKey(), r.tx.changes...)
}

// readAfterConflict handles a read for which the model has no expected result. If that is because
// the session's READ COMMITTED transaction conflicts with a concurrent commit, the read must fail.
func (r *runner) readAfterConflict(session int) error {
	if r.tx.unspecified || r.tx.snapshot != nil || r.model == temporalModel {
		return nil
	}
	_, err := r.exec(session, "SELECT * FROM "+r.name)
	switch {
	case err == nil:
		return wrongResult("the transaction read a table although it conflicts with a concurrent one")
	case !hasState(err, sqlerr.SerializationFailure):
		return err
	}
	r.comment("fails with 40001")
	r.coverage["read after a conflict"]++
	return r.rollBack()
}

func (r *runner) begin(st step) error {
	if r.tx != nil {
		return nil
	}
	level := pick(st.seed, "isolation", "READ COMMITTED", "REPEATABLE READ")
	if _, err := r.exec(mainSession, "BEGIN ISOLATION LEVEL "+level); err != nil {
		return err
	}
	r.tx = &transaction{}
	if level == "READ COMMITTED" {
		return nil
	}
	r.tx.snapshot = new(r.committed)
	return r.scan(st) // Under REPEATABLE READ, the first statement fixes the snapshot.
}

// savepoint sets a savepoint, or rolls back to the one that is set.
func (r *runner) savepoint(st step) error {
	if r.tx == nil || r.tx.unspecified {
		return nil
	}
	sql := "SAVEPOINT s"
	if r.tx.savepoint == nil {
		r.tx.savepoint = new(len(r.tx.changes))
	} else {
		sql, r.tx.changes, r.tx.savepoint = "ROLLBACK TO s", r.tx.changes[:*r.tx.savepoint], nil
		r.coverage[st.op.name]++
	}
	_, err := r.exec(mainSession, sql)
	return err
}

func (r *runner) end(st step) error {
	if r.tx == nil {
		return nil
	}
	if st.seed.chance("rollback", 15) {
		return r.rollBack()
	}
	tx := r.tx
	r.tx = nil
	_, err := r.exec(mainSession, "COMMIT")
	if hasState(err, sqlerr.SerializationFailure) && tx.mayFail && len(tx.changes) > 0 {
		r.comment("fails with 40001")
		r.coverage["serialization failure"]++
		return nil
	}
	if err != nil || len(tx.changes) == 0 {
		return err
	}
	// TRUNCATE discards the transaction's earlier writes, so they no longer conflict.
	if _, ok := r.committed.apply(r.hasKey(), tx.changes...); !ok && !tx.truncates() || tx.mustFail {
		return wrongResult("the transaction committed although it conflicts with a concurrent one")
	}
	r.coverage["commit"]++
	return r.commit(mainSession, tx.changes...)
}

func (r *runner) rollBack() error {
	r.tx = nil
	_, err := r.exec(mainSession, "ROLLBACK")
	return err
}

// A statement is a write or a schema change, and its effect on the model.
type statement struct {
	sql string
	change
	// wantError is the SQLSTATE with which the statement must fail, if any.
	wantError string
	// rejections are the SQLSTATEs with which the node may reject the statement as unsupported.
	rejections []string
}

// write executes a statement and applies it to the model.
func (r *runner) write(st step, session int, s statement) (err error) {
	if session == otherSession && r.tx != nil && r.tx.alters() {
		// The open transaction blocks writers once it has used the table, and cannot end while this statement waits.
		s.rejections = append(slices.Clip(s.rejections), lockNotAvailable)
		if _, err := r.exec(session, "SET lock_timeout = 20"); err != nil {
			return err
		}
		defer func() {
			_, resetErr := r.exec(session, "RESET lock_timeout")
			err = cmp.Or(err, resetErr)
		}()
	}
	_, err = r.exec(session, s.sql)
	inTransaction := r.inTransaction(session)
	switch {
	case err == nil && s.wantError != "":
		return wrongResult("the statement must fail with " + s.wantError)
	case err == nil:
		r.coverage[st.op.name]++
		if !inTransaction {
			return r.commit(session, s.change)
		}
		r.tx.changes = append(r.tx.changes, s.change)
		return nil
	case s.wantError != "" && hasState(err, s.wantError), hasState(err, s.rejections...), r.mayFail(session, err):
		r.comment("fails with %s", sqlState(err))
		r.coverage[fmt.Sprintf("%s (%s)", st.op.name, sqlState(err))]++
		if inTransaction {
			return r.rollBack()
		}
		return nil
	}
	return err
}

// commit applies committed changes to the model.
func (r *runner) commit(session int, changes ...change) error {
	writesRows := false
	for _, c := range changes {
		r.committed, _ = r.committed.apply(r.hasKey(), c)
		r.disturb(c)
		writesRows = writesRows || len(c.added)+len(c.removed) > 0
	}
	if r.model != temporalModel || !writesRows {
		return nil
	}
	version, err := r.value(session, "SHOW last_commit")
	if err != nil {
		return err
	}
	now, err := r.value(session, "SELECT clock_timestamp()")
	r.script[len(r.script)-1] += fmt.Sprintf(" -- version %s, before %s", version, now)
	r.remember("FOR SYSTEM_TIME AS OF VERSION " + version)
	r.remember("FOR SYSTEM_TIME AS OF TIMESTAMPTZ " + quote(now))
	return err
}

// disturb records a concurrent change in the model of the open transaction, if there is one. From
// then on, the transaction may fail with a serialization error.
func (r *runner) disturb(c change) {
	tx := r.tx
	if tx == nil {
		return
	}
	tx.mayFail = true
	alters := tx.alters()
	if c.alteration != nil {
		tx.unspecified, tx.mustFail = true, tx.mustFail || alters
		for i := range tx.changes {
			tx.changes[i].added = c.alteration.convert(tx.changes[i].added)
		}
	}
	if len(c.added)+len(c.removed) > 0 && (alters || tx.truncates() || r.model == temporalModel && len(tx.changes) > 0) {
		tx.unspecified = true
	}
}
