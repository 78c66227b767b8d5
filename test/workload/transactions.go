package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

func randomIsolation(rng *rand.Rand) string {
	return []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"}[rng.IntN(3)]
}

// stock rewrites a whole table in a large transaction that stays open, often across one or more
// rounds of faults. Each broker has its own table. All rows of a table are always from one transaction,
// which is no older than the last acknowledged one and was not rolled back.
type stock struct {
	rows int64

	mu sync.Mutex
	// revisions[b][i] tracks the transaction that sets the column "revision" of broker b's table to i.
	revisions [][]stockRevision
}

type stockRevision struct {
	// until is the number of rounds whose faults must have ended before the transaction ends.
	until int64
	acked time.Time // zero unless the COMMIT was acknowledged
	// mayCommit is true once COMMIT has been sent, unless the transaction is known to have aborted.
	mayCommit bool
}

// stockBytes is the size of a table. It exceeds what a broker keeps in memory for a transaction, so
// the rows are uploaded long before the commit.
const stockBytes = 300 << 10

func newStock(cfg Config) *stock {
	s := &stock{rows: cfg.largeRows()}
	for range cfg.Brokers {
		s.revisions = append(s.revisions, []stockRevision{{mayCommit: true}})
	}
	return s
}

func (*stock) name() string { return "stock" }

func (s *stock) setup(options string) (statements []string) {
	for broker := range s.revisions {
		statements = append(statements,
			fmt.Sprintf("CREATE TABLE stock_%d (id int PRIMARY KEY, revision int, memo text) WITH (%s)", broker, options), s.fill(broker, 0))
	}
	return statements
}

func (s *stock) fill(broker, revision int) string {
	return fmt.Sprintf("INSERT INTO stock_%d SELECT n, %d, repeat('x', %d) || n FROM generate_series(1, %d) n", broker, revision, stockBytes/s.rows, s.rows)
}

const stockQuery = "SELECT revision, count(*), sum(id)::bigint FROM stock_%d GROUP BY revision"

// write takes one step of the broker's transaction, so that the client makes progress while the
// transaction stays open.
func (s *stock) write(ctx context.Context, c *client) (err error) {
	defer func() {
		if err != nil {
			c.rollback(ctx)
		}
	}()
	if !c.inTransaction {
		return s.rewrite(ctx, c)
	}
	s.mu.Lock()
	revision := len(s.revisions[c.broker]) - 1
	until := s.revisions[c.broker][revision].until
	s.mu.Unlock()
	if c.runner.healedRounds.Load() < until {
		return nil
	}
	switch c.rng.IntN(8) {
	case 0:
		c.rollback(ctx)
		return nil
	case 1, 2: // not always, because the read would fail and spare the commit from noticing lost rows
		if err := s.readOwnWrites(ctx, c, revision); err != nil {
			return err
		}
	}
	return s.commit(ctx, c, revision)
}

// rewrite begins a transaction and replaces every row.
func (s *stock) rewrite(ctx context.Context, c *client) error {
	rounds := []int64{0, 0, 1, 1, 1, 3}[c.rng.IntN(6)]
	s.mu.Lock()
	revision := len(s.revisions[c.broker])
	s.revisions[c.broker] = append(s.revisions[c.broker], stockRevision{until: c.runner.healedRounds.Load() + rounds})
	s.mu.Unlock()
	statements := []string{fmt.Sprintf("UPDATE stock_%d SET revision = %d", c.broker, revision)}
	if c.rng.IntN(3) == 0 {
		statements = []string{fmt.Sprintf("DELETE FROM stock_%d", c.broker), s.fill(c.broker, revision)}
	}
	if err := c.begin(ctx, randomIsolation(c.rng)); err != nil {
		return err
	}
	for _, sql := range statements {
		res, err := c.exec(ctx, "%s", sql)
		if err != nil {
			return err
		}
		if res.Affected != s.rows {
			return violationf("%s affected %d rows instead of %d", sql, res.Affected, s.rows)
		}
	}
	return nil
}

func (s *stock) readOwnWrites(ctx context.Context, c *client, revision int) error {
	res, err := c.exec(ctx, stockQuery, c.broker)
	if err != nil {
		return err
	}
	got, err := s.commonRevision(res.Rows)
	if err == nil && got != revision {
		err = violationf("the transaction of revision %d sees revision %d", revision, got)
	}
	return err
}

func (s *stock) commit(ctx context.Context, c *client, revision int) error {
	s.mu.Lock()
	s.revisions[c.broker][revision].mayCommit = true
	s.mu.Unlock()
	err := c.commit(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.revisions[c.broker][revision]
	if r.mayCommit = !isAborted(err); err == nil {
		r.acked = time.Now()
	}
	return err
}

func (s *stock) check(ctx context.Context, c *client) error {
	horizon := c.horizon()
	rows, err := c.readLinearizable(ctx, stockQuery, c.broker)
	if err != nil {
		return err
	}
	visible, err := s.commonRevision(rows)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	revisions := s.revisions[c.broker]
	if !revisions[visible].mayCommit {
		return violationf("revision %d is visible although it was not committed", visible)
	}
	for later := visible + 1; later < len(revisions); later++ {
		if at := revisions[later].acked; horizon.covers(at) {
			return violationf("revision %d is visible although revision %d was committed %v ago", visible, later, time.Since(at))
		}
	}
	return nil
}

// commonRevision returns the revision in a result of stockQuery, which must cover each row once.
func (s *stock) commonRevision(rows [][]int64) (int, error) {
	if len(rows) != 1 || rows[0][1] != s.rows || rows[0][2] != s.rows*(s.rows+1)/2 {
		return 0, violationf("the table has the revisions, counts and sums %v instead of rows 1 to %d of one revision", rows, s.rows)
	}
	return int(rows[0][0]), nil
}

// tickets draws consecutive numbers: a transaction reads the highest number of a series and inserts
// the next. The table has no key, so only the guard of the series keeps two transactions from drawing
// the same number.
type tickets struct {
	drawn sync.Map // ticket to the time.Time at which its transaction was acknowledged
}

type ticket struct{ series, number int64 }

// ticketGuards holds the isolation level and the first statement of the transactions of each series.
var ticketGuards = []struct{ isolation, lock string }{
	{"SERIALIZABLE", "SELECT 1"},
	{"READ COMMITTED", "SELECT 1 FROM (SELECT pg_advisory_xact_lock(1)) locked"},
	{"READ COMMITTED", "SELECT id FROM ticket_office WHERE id = 1 FOR UPDATE"},
}

func (*tickets) name() string { return "tickets" }

func (*tickets) setup(options string) []string {
	return []string{
		"CREATE TABLE tickets (series int, number bigint) WITH (" + options + ")",
		"CREATE TABLE ticket_office (id int PRIMARY KEY) WITH (" + options + ")",
		"INSERT INTO ticket_office VALUES (1)",
	}
}

func (ts *tickets) write(ctx context.Context, c *client) error {
	t := ticket{series: c.rng.Int64N(int64(len(ticketGuards)))}
	guard := ticketGuards[t.series]
	err := c.transaction(ctx, guard.isolation, func() error {
		if _, err := c.exec(ctx, "%s", guard.lock); err != nil {
			return err
		}
		res, err := c.exec(ctx, "INSERT INTO tickets SELECT %d, coalesce(max(number), 0) + 1 FROM tickets WHERE series = %[1]d RETURNING number", t.series)
		if err != nil {
			return err
		}
		t.number = res.Rows[0][0]
		// Give the other clients time to run into the guard.
		sleep(ctx, randomDuration(c.rng, c.runner.interval(ts.name())))
		return nil
	})
	if err != nil {
		return err
	}
	// Compare only acknowledged transactions, because a COMMIT that is in flight when its session ends
	// can succeed after the session's locks have been released.
	if earlier, twice := ts.drawn.Swap(t, time.Now()); twice && !c.runner.lost.contains(earlier.(time.Time)) {
		return violationf("two transactions with the guard %q drew the number %d", guard, t.number)
	}
	return nil
}

func (ts *tickets) check(ctx context.Context, c *client) error {
	horizon := c.horizon()
	rows, err := c.readLinearizable(ctx, "SELECT series, max(number), count(DISTINCT number) FROM tickets GROUP BY series")
	if err != nil {
		return err
	}
	highest := map[int64]int64{}
	for _, row := range rows {
		if highest[row[0]] = row[1]; row[1] != row[2] {
			return violationf("series %d has only %d of the numbers 1 to %d", row[0], row[2], row[1])
		}
	}
	for key, at := range ts.drawn.Range {
		if t := key.(ticket); t.number > highest[t.series] && horizon.covers(at.(time.Time)) {
			return violationf("number %d of series %d is missing although it was drawn %v ago", t.number, t.series, time.Since(at.(time.Time)))
		}
	}
	return nil
}
