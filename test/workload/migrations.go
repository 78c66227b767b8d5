package workload

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// migrations is a workload that creates, alters and drops tables. It never reuses a name. An
// "already exists" error therefore means that a statement was applied twice, and a "does not exist"
// error means that an earlier statement was lost.
type migrations struct {
	lastID  atomic.Int64
	dropped sync.Map // table number to the time.Time at which its DROP was acknowledged
	// leftovers holds, by broker, the table of a migration that failed midway.
	leftovers sync.Map
}

func (*migrations) name() string { return "migrations" }

func (*migrations) setup(string) []string { return nil }

func (m *migrations) write(ctx context.Context, c *client) error {
	if table, ok := m.leftovers.Load(c.broker); ok {
		if _, err := c.exec(ctx, "DROP TABLE IF EXISTS %s", table); err != nil {
			return err
		}
	}
	id := m.lastID.Add(1)
	table := fmt.Sprint("migration_", id)
	m.leftovers.Store(c.broker, table)
	own, other := connKey{broker: c.broker}, c.otherBroker(true)
	for _, step := range []struct {
		conn connKey
		sql  string
	}{
		{own, "CREATE TABLE %s (a int)"},
		{own, "INSERT INTO %s VALUES (1)"},
		{other, "ALTER TABLE %s ADD COLUMN b int"},
		{other, "INSERT INTO %s VALUES (2, 3)"},
		{connKey{broker: c.broker, linearizable: true}, "SELECT a, b FROM %s ORDER BY a"},
		{own, "DROP TABLE %s"},
	} {
		res, err := c.execOn(ctx, step.conn, fmt.Sprintf(step.sql, table))
		switch {
		case strings.HasPrefix(sqlState(err), "42"):
			return violationf("%v", err)
		case err != nil:
			return err
		case strings.HasPrefix(step.sql, "SELECT") && fmt.Sprint(res.Rows) != "[[1 0] [2 3]]":
			return violationf("%s has the rows %v", table, res.Rows)
		}
		sleep(ctx, randomDuration(c.rng, c.runner.interval(m.name())))
	}
	m.leftovers.Delete(c.broker)
	m.dropped.Store(id, time.Now())
	return nil
}

func (m *migrations) check(ctx context.Context, c *client) error {
	horizon := c.horizon()
	rows, err := c.readLinearizable(ctx, "SELECT substr(relname, 11)::bigint FROM pg_class WHERE relname LIKE 'migration%%'")
	if err != nil {
		return err
	}
	for _, row := range rows {
		if at, ok := m.dropped.Load(row[0]); ok && horizon.covers(at.(time.Time)) {
			return violationf("migration_%d exists although it was dropped %v ago", row[0], time.Since(at.(time.Time)))
		}
	}
	return nil
}
