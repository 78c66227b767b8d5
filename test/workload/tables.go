package workload

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// isAborted reports whether an error guarantees that the write was not committed.
func isAborted(err error) bool { return sqlState(err) == "40001" }

// ledger is an append-only table. Each INSERT is present completely and exactly once if it was
// acknowledged, absent if it was aborted, and does not disappear once a read has returned it.
type ledger struct {
	// expiring makes the rows expire as soon as they are sealed. The checks then read a materialized view
	// that outlives them.
	expiring bool

	mu sync.Mutex
	// batches[i] tracks the INSERT whose rows have the value i in the column "batch".
	batches []ledgerBatch
}

type ledgerBatch struct {
	rows int64
	// confirmed is when the batch was acknowledged or first read. It is zero until then.
	confirmed time.Time
	aborted   bool
}

// ledgerWindow is the number of batches that a read covers, except in the final check.
const ledgerWindow = 300

func (l *ledger) name() string {
	if l.expiring {
		return "rollups"
	}
	return "ledger"
}

func (l *ledger) setup(options string) []string {
	if !l.expiring {
		return []string{"CREATE TABLE ledger (batch int, line int, memo text) WITH (" + options + ")"}
	}
	return []string{
		"CREATE TABLE rollups (batch int, line int, memo text, at timestamp DEFAULT localtimestamp - interval '2 days') " +
			"WITH (time_column = at, retention = '1 day', " + options + ")",
		`CREATE MATERIALIZED VIEW batch_totals WITH (retention = '1 year') AS
		SELECT time_bucket('5 min', at) AS bucket, batch, count(*) AS lines, sum(line) AS total FROM rollups GROUP BY 1, 2`,
	}
}

func (l *ledger) write(ctx context.Context, c *client) error {
	rows := 1 + c.rng.Int64N(3)
	if c.rng.IntN(5) == 0 {
		rows = minLargeRows
		if c.rng.IntN(10) == 0 {
			rows = c.runner.cfg.largeRows()
		}
	}
	l.mu.Lock()
	id := len(l.batches)
	l.batches = append(l.batches, ledgerBatch{rows: rows})
	l.mu.Unlock()
	err := c.write(ctx, rows >= minLargeRows, "INSERT INTO %s SELECT %d, n, repeat('x', 200) || n FROM generate_series(1, %d) n", l.name(), id, rows)
	l.mu.Lock()
	defer l.mu.Unlock()
	batch := &l.batches[id]
	batch.aborted = isAborted(err)
	if err == nil && batch.confirmed.IsZero() {
		batch.confirmed = time.Now()
	}
	return err
}

func (l *ledger) check(ctx context.Context, c *client) error {
	l.mu.Lock()
	first, end := 0, len(l.batches)
	l.mu.Unlock()
	if !c.final && end > ledgerWindow {
		if c.rng.IntN(2) == 0 {
			end = ledgerWindow + c.rng.IntN(end-ledgerWindow)
		}
		first = end - ledgerWindow
	}
	query := "SELECT batch, count(*), sum(line)::bigint FROM ledger WHERE batch >= %d AND batch < %d GROUP BY batch"
	if l.expiring {
		query = "SELECT batch, sum(lines)::bigint, sum(total)::bigint FROM batch_totals WHERE batch >= %d AND batch < %d GROUP BY batch"
	}
	// A read with the default consistency must succeed even if one node is faulty. It may be stale only
	// if it says so.
	required := c.horizon()
	rows, err := c.read(ctx, query, first, end)
	if err != nil {
		return err
	}
	if c.stale {
		required = horizon{}
	}
	if err := l.checkBatches(rows, first, end, required); err != nil {
		return fmt.Errorf("default read: %w", err)
	}
	required = c.horizon()
	if rows, err = c.readLinearizable(ctx, query, first, end); err != nil {
		return err
	}
	return l.checkBatches(rows, first, end, required)
}

// checkBatches checks the result for the batches in [first, end). The batches that horizon covers must
// be present.
func (l *ledger) checkBatches(rows [][]int64, first, end int, horizon horizon) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	present := map[int]bool{}
	for _, row := range rows {
		id, count, sum := int(row[0]), row[1], row[2]
		batch := &l.batches[id]
		switch {
		case batch.aborted:
			return violationf("batch %d is visible although it failed with 40001", id)
		case count != batch.rows || sum != count*(count+1)/2:
			return violationf("batch %d has %d rows with the sum %d instead of lines 1 to %d", id, count, sum, batch.rows)
		case batch.confirmed.IsZero():
			batch.confirmed = time.Now()
		}
		present[id] = true
	}
	for id := first; id < end; id++ {
		if at := l.batches[id].confirmed; !present[id] && horizon.covers(at) {
			return violationf("batch %d is missing although it was committed %v ago", id, time.Since(at))
		}
	}
	return nil
}

// bank moves money between the accounts of two tables. Every snapshot has each account once and the
// same total, and a materialized view of one table equals its query.
type bank struct{}

const (
	accountsPerTable = 10
	openingBalance   = 1000
)

func (bank) name() string { return "bank" }

func (bank) setup(options string) []string {
	var statements []string
	for i, table := range []string{"checking", "savings"} {
		statements = append(statements,
			"CREATE TABLE "+table+" (id int PRIMARY KEY, branch int, balance bigint) WITH ("+options+")",
			fmt.Sprintf("INSERT INTO %s SELECT n, n %% 3, %d FROM generate_series(%d, %d) n",
				table, openingBalance, i*accountsPerTable, (i+1)*accountsPerTable-1))
	}
	return append(statements, `CREATE MATERIALIZED VIEW branches WITH (refresh = live) AS
		SELECT branch, count(*) AS accounts, sum(balance) AS total FROM checking GROUP BY branch`)
}

func (b bank) write(ctx context.Context, c *client) error {
	if c.rng.IntN(8) == 0 {
		return b.audit(ctx, c)
	}
	amount := 1 + c.rng.IntN(100)
	var updates []string
	// Update the source account twice. The second UPDATE must still match exactly one row, even if
	// another transaction has updated the account concurrently.
	from, to := c.rng.IntN(2*accountsPerTable), c.rng.IntN(2*accountsPerTable)
	for _, step := range [][2]int{{from, -amount - 1}, {to, amount}, {from, 1}} {
		id, change, table := step[0], step[1], "checking"
		if id >= accountsPerTable {
			table = "savings"
		}
		updates = append(updates, fmt.Sprintf("UPDATE %s SET balance = balance + %d WHERE id = %d", table, change, id))
	}
	return c.transaction(ctx, randomIsolation(c.rng), func() error {
		for _, sql := range updates {
			res, err := c.exec(ctx, "%s", sql)
			if err != nil {
				return err
			}
			if err := expectOneRow(res); err != nil {
				return fmt.Errorf("%s: %w", sql, err)
			}
		}
		return nil
	})
}

// audit adds up the two tables in separate statements, which must read the same snapshot.
func (b bank) audit(ctx context.Context, c *client) error {
	return c.transaction(ctx, "REPEATABLE READ", func() error {
		var total int64
		for _, table := range []string{"checking", "savings"} {
			res, err := c.exec(ctx, "SELECT sum(balance)::bigint FROM %s", table)
			if err != nil {
				return err
			}
			total += res.Rows[0][0]
			sleep(ctx, randomDuration(c.rng, 2*c.runner.interval(b.name())))
		}
		if total != 2*accountsPerTable*openingBalance {
			return violationf("a REPEATABLE READ transaction sees the total %d", total)
		}
		return nil
	})
}

func expectOneRow(res Result) error {
	if res.Affected != 1 {
		return violationf("the statement affected %d rows instead of 1", res.Affected)
	}
	return nil
}

func (b bank) check(ctx context.Context, c *client) error {
	// Read the accounts and the materialized view in one statement, so that they come from the same
	// snapshot. Negative keys mark the rows of the view.
	rows, err := c.read(ctx, "SELECT id, balance, branch FROM checking UNION ALL SELECT id, balance, branch FROM savings "+
		"UNION ALL SELECT -1 - branch, total::bigint, accounts FROM branches")
	if err != nil {
		return err
	}
	if _, err := byUniqueKey(rows); err != nil {
		return err
	}
	type aggregate struct{ accounts, total int64 }
	var all aggregate
	view, query := map[int64]aggregate{}, map[int64]aggregate{}
	for _, row := range rows {
		id, balance := row[0], row[1]
		if id < 0 {
			view[-1-id] = aggregate{row[2], balance}
			continue
		}
		all = aggregate{all.accounts + 1, all.total + balance}
		if branch := row[2]; id < accountsPerTable {
			query[branch] = aggregate{query[branch].accounts + 1, query[branch].total + balance}
		}
	}
	if want := (aggregate{2 * accountsPerTable, 2 * accountsPerTable * openingBalance}); all != want {
		return violationf("the bank has %+v instead of %+v: %v", all, want, rows)
	}
	if !maps.Equal(view, query) {
		return violationf("the materialized view has %+v, but its query returns %+v", view, query)
	}
	return nil
}

// counters increments rows with INSERT ... ON CONFLICT. Keys stay unique, and no increment is lost
// or applied twice.
type counters struct {
	mu   sync.Mutex
	keys [4]struct {
		attempts int64       // increments that were not aborted, including those in flight
		acks     []time.Time // acknowledgement times, in ascending order
	}
}

func (*counters) name() string { return "counters" }

func (*counters) setup(options string) []string {
	return []string{"CREATE TABLE counters (id int PRIMARY KEY, n bigint) WITH (" + options + ")"}
}

func (cs *counters) write(ctx context.Context, c *client) error {
	id := c.rng.IntN(len(cs.keys))
	key := &cs.keys[id]
	cs.mu.Lock()
	key.attempts++
	cs.mu.Unlock()
	_, err := c.exec(ctx, "INSERT INTO counters VALUES (%d, 1) ON CONFLICT (id) DO UPDATE SET n = counters.n + 1", id)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if err == nil {
		key.acks = append(key.acks, time.Now())
	} else if isAborted(err) {
		key.attempts--
	}
	return err
}

func (cs *counters) check(ctx context.Context, c *client) error {
	horizon := c.horizon()
	rows, err := c.readLinearizable(ctx, "SELECT id, n FROM counters")
	if err != nil {
		return err
	}
	values, err := byUniqueKey(rows)
	if err != nil {
		return err
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, key := range cs.keys {
		acked := 0
		for _, at := range key.acks {
			if horizon.covers(at) {
				acked++
			}
		}
		if n := values[int64(id)]; n < int64(acked) || n > key.attempts {
			return violationf("counter %d is %d after %d acknowledged and %d attempted increments", id, n, acked, key.attempts)
		}
	}
	return nil
}

// queue inserts a row through one broker and deletes it through another. The DELETE must find the
// row, and the row must not come back.
type queue struct {
	lastID  atomic.Int64
	deleted sync.Map // id to the time.Time at which its DELETE was acknowledged
}

func (*queue) name() string { return "queue" }

func (*queue) setup(options string) []string {
	return []string{"CREATE TABLE queue (id bigint, broker int) WITH (" + options + ")"}
}

func (q *queue) write(ctx context.Context, c *client) error {
	id := q.lastID.Add(1)
	if _, err := c.exec(ctx, "INSERT INTO queue VALUES (%d, %d)", id, c.broker); err != nil {
		return err
	}
	res, err := c.execOn(ctx, c.otherBroker(false), fmt.Sprintf("DELETE FROM queue WHERE id = %d", id))
	if err != nil {
		return err
	}
	q.deleted.Store(id, time.Now())
	if err := expectOneRow(res); err != nil {
		return fmt.Errorf("deleting row %d through the other broker: %w", id, err)
	}
	return nil
}

func (q *queue) check(ctx context.Context, c *client) error {
	horizon := c.horizon()
	rows, err := c.readLinearizable(ctx, "SELECT id, broker FROM queue")
	if err != nil {
		return err
	}
	for _, row := range rows {
		if at, ok := q.deleted.Load(row[0]); ok && horizon.covers(at.(time.Time)) {
			return violationf("row %d is visible although it was deleted %v ago", row[0], time.Since(at.(time.Time)))
		}
	}
	_, err = byUniqueKey(rows)
	return err
}

// prices is a bitemporal table in which every commit sets all keys to one new price. The current
// state is that of a single commit, and a past version always has the price that was committed.
type prices struct {
	lastPrice atomic.Int64

	mu      sync.Mutex
	commits []priceCommit // the acknowledged price updates, in order of acknowledgement
}

type priceCommit struct {
	price, version int64
	acked          time.Time
}

const priceKeys = 3

func (*prices) name() string { return "prices" }

func (p *prices) setup(options string) []string {
	return []string{`CREATE TABLE prices (id int, price bigint, vf date, vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt))
		WITH SYSTEM VERSIONING WITH (` + options + ")", p.put(0)}
}

func (*prices) put(price int64) string {
	values := make([]string, priceKeys)
	for id := range values {
		values[id] = fmt.Sprintf("(%d, %d, '2024-01-01', '2025-01-01')", id, price)
	}
	return "PUT INTO prices VALUES " + strings.Join(values, ", ")
}

func (p *prices) write(ctx context.Context, c *client) error {
	price := p.lastPrice.Add(1)
	if _, err := c.exec(ctx, "SET LOCAL commit_message = '%d'; %s", price, p.put(price)); err != nil {
		return err
	}
	// Look up the commit number by its message, because SHOW last_commit may return a later commit
	// of another session.
	rows, err := c.readLinearizable(ctx, "SELECT commit FROM system.commits WHERE message = '%d'", price)
	if err != nil {
		return err
	}
	if len(rows) != 1 {
		return violationf("the price %d was acknowledged once and has the commits %v", price, rows)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commits = append(p.commits, priceCommit{price, rows[0][0], time.Now()})
	return nil
}

func (p *prices) check(ctx context.Context, c *client) error {
	horizon := c.horizon()
	rows, err := c.read(ctx, "SELECT id, price FROM prices")
	if err != nil {
		return err
	}
	if _, err := commonPrice(rows); err != nil {
		return err
	}
	p.mu.Lock()
	commits := slices.DeleteFunc(slices.Clone(p.commits), func(commit priceCommit) bool { return !horizon.covers(commit.acked) })
	p.mu.Unlock()
	if len(commits) == 0 {
		return nil
	}
	for _, commit := range []priceCommit{commits[len(commits)-1], commits[c.rng.IntN(len(commits))]} {
		rows, err := c.readLinearizable(ctx, "SELECT id, price FROM prices FOR SYSTEM_TIME AS OF VERSION %d", commit.version)
		if err != nil {
			return err
		}
		price, err := commonPrice(rows)
		if err != nil {
			return fmt.Errorf("version %d: %w", commit.version, err)
		}
		if price != commit.price {
			return violationf("version %d has the price %d instead of %d", commit.version, price, commit.price)
		}
	}
	return nil
}

// commonPrice returns the price of rows, which must be the same for all keys.
func commonPrice(rows [][]int64) (int64, error) {
	byKey, err := byUniqueKey(rows)
	if err != nil {
		return 0, err
	}
	for id := range int64(priceKeys) {
		if price, ok := byKey[id]; !ok || price != byKey[0] {
			return 0, violationf("the rows %v are not those of one commit", rows)
		}
	}
	return byKey[0], nil
}
