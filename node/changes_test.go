package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

// salesRow is a row in the test's model of the table.
type salesRow struct {
	city string
	n    int64
}

// TestChangedRows applies random DML to loaded and inserted rows and compares the table with a
// model, across seals and a restart. Concurrent readers must see transactions atomically.
func TestChangedRows(t *testing.T) {
	t.Parallel()
	c := newBatchCluster(t)
	load := c.begin(`{"key":"files","mode":"append"}`)
	c.stage(load, "day1", 98, 1, day(1)) // 14 rows for each of the 7 cities
	c.commit(load, 1)
	c.eventually("SELECT count(*) FROM sales", 98)
	conn := c.connect()
	// Each transaction leaves sum(n) at 98, so a reader that sees another total has seen half a
	// transaction. The other allowed values are for the second query of watch, which sums only the
	// rows with the largest n. They are its results after each of the five transactions.
	stop := c.watch(98, 84, 154, 224, 294, 364)
	for range 5 {
		script(t, conn, "BEGIN", "UPDATE sales SET n = n + 5 WHERE city = 'city 2'", "UPDATE sales SET n = n - 5 WHERE city = 'city 5'", "COMMIT")
	}
	stop()

	var rows []salesRow
	for i := range 98 {
		n := int64(1)
		switch i % 7 {
		case 2:
			n = 26
		case 5:
			n = -24
		}
		rows = append(rows, salesRow{fmt.Sprintf("city %d", i%7), n})
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 12 {
		before, block := slices.Clone(rows), rng.IntN(2) == 0
		if block {
			script(t, conn, "BEGIN")
		}
		for range 1 + rng.IntN(4) {
			var sql string
			sql, rows = randomChange(rng, rows)
			script(t, conn, sql)
			compareSales(t, conn, rows)
		}
		if block && rng.IntN(3) == 0 {
			script(t, conn, "ROLLBACK")
			rows = before
		} else if block {
			script(t, conn, "COMMIT")
		}
		if round%5 == 4 {
			c.do("POST", "/tables/sales_OFFLINE/forceCommit", nil, nil)
		}
		compareSales(t, conn, rows)
	}
	conn.Close(t.Context())
	c.restart()
	compareSales(t, c.connect(), rows)
}

func script(t *testing.T, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		if _, err := conn.Exec(context.Background(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
}

// randomChange returns a random DML statement and the rows that the table should hold after it has
// run.
func randomChange(rng *rand.Rand, rows []salesRow) (string, []salesRow) {
	city, n := fmt.Sprintf("city %d", rng.IntN(7)), int64(rng.IntN(20)-10)
	rows = slices.Clone(rows)
	switch rng.IntN(4) {
	case 0:
		rows = slices.DeleteFunc(rows, func(r salesRow) bool { return r.city == city && r.n > n })
		return fmt.Sprintf("DELETE FROM sales WHERE city = '%s' AND n > %d", city, n), rows
	case 1:
		for i := range rows {
			if rows[i].city == city {
				rows[i].n += n
			}
		}
		return fmt.Sprintf("UPDATE sales SET n = n + %d WHERE city = '%s'", n, city), rows
	}
	var values []string
	for range 1 + rng.IntN(5) {
		rows = append(rows, salesRow{city, n})
		values = append(values, fmt.Sprintf("('%s', %d, '2024-01-05')", city, n))
	}
	return "INSERT INTO sales (city, n, ts) VALUES " + strings.Join(values, ", "), rows
}

func compareSales(t *testing.T, conn *pgx.Conn, want []salesRow) {
	t.Helper()
	got, err := conn.Query(context.Background(), "SELECT city, n::bigint FROM sales ORDER BY city, n")
	if err != nil {
		t.Fatal(err)
	}
	have, err := pgx.CollectRows(got, func(r pgx.CollectableRow) (x salesRow, err error) { return x, r.Scan(&x.city, &x.n) })
	if err != nil {
		t.Fatal(err)
	}
	want = slices.Clone(want)
	slices.SortFunc(want, func(a, b salesRow) int {
		if c := strings.Compare(a.city, b.city); c != 0 {
			return c
		}
		return int(a.n - b.n)
	})
	if !slices.Equal(have, want) {
		t.Fatalf("the table has %d rows, want %d:\n%v\n%v", len(have), len(want), have, want)
	}
	if n := one[int64](t, conn, "SELECT count(*) FROM sales"); n != int64(len(want)) {
		t.Fatalf("count(*) = %d, want %d", n, len(want))
	}
}
