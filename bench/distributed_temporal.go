package bench

import (
	"context"
	"fmt"
)

// temporalWorkload is the name of the workload that bitemporalSuite returns.
const temporalWorkload = "bitemporal"

// sqlTables describes tables that every cluster must write itself. A bitemporal table cannot be copied as
// segments, because its rows belong to commits.
type sqlTables struct {
	statements []string
	largest    string // the table that is sealed before the queries run
	rows       int    // the number of rows that the statements write to it
	current    int    // how many of these rows have not been superseded
}

// bitemporalSuite returns reports on the daily constituents of bond indices. Each day is one commit, and a
// last commit corrects a tenth of the rows of the day that the reports read.
func bitemporalSuite(factor int) *suite {
	const days, bonds, bondsPerIndex, reportDay = 5, 50_000, 200, 3
	keys := 1_000_000 * factor
	put := func(day, step int) string {
		return fmt.Sprintf(`PUT INTO constituents SELECT 'IX' || n / %d, 'XS' || n * 7919 %% %d, 1 + n %% 20, (n * 31 + %d) %% 900 / 100.0,
 DATE '2024-01-01' + %d, DATE '2024-01-02' + %[4]d FROM generate_series(0, %d::bigint, %d) n`, bondsPerIndex, bonds, day+step, day-1, keys-1, step)
	}
	statements := []string{
		fmt.Sprintf("CREATE TABLE bonds AS SELECT 'XS' || n AS bond, 'sector ' || n %% 30 AS sector FROM generate_series(0, %d) n", bonds-1),
		fmt.Sprintf(`CREATE TABLE constituents (index_id text, bond text, weight int, rate numeric(6,2), vf date, vt date,
 KEY (index_id, bond), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING WITH (buckets = %d)`, splitSegments),
	}
	for day := 1; day <= days; day++ {
		statements = append(statements, put(day, 1))
	}
	statements = append(statements, put(reportDay, 10))

	oneDay := fmt.Sprintf("constituents FOR VALID_TIME AS OF '2024-01-%02d'", reportDay)
	uncorrected := fmt.Sprintf("constituents FOR SYSTEM_TIME AS OF VERSION %d", days)
	return &suite{
		Name: temporalWorkload, Title: fmt.Sprintf("Bitemporal × %d", factor),
		Written: &sqlTables{statements: statements, largest: "constituents", rows: days*keys + keys/10, current: days * keys},
		Queries: []query{
			{Name: "day-sum", SQL: "SELECT count(*), sum(weight * rate) FROM " + oneDay},
			{Name: "day-by-index", SQL: "SELECT index_id, sum(weight * rate) FROM " + oneDay + " GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 100"},
			{Name: "day-join", SQL: "SELECT sector, sum(weight * rate) FROM " + oneDay + " JOIN bonds USING (bond) GROUP BY 1 ORDER BY 1"},
			{Name: "version-sum", SQL: "SELECT count(*), sum(weight * rate) FROM " + uncorrected},
			{Name: "version-by-index", SQL: "SELECT index_id, sum(weight * rate) FROM " + uncorrected + " GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 100"},
			{Name: "version-join", SQL: "SELECT sector, sum(weight * rate) FROM " + uncorrected + " JOIN bonds USING (bond) GROUP BY 1 ORDER BY 1"},
		},
	}
}

// writeTables creates and fills the tables, and waits until the largest one is sealed.
func (f *fleet) writeTables(ctx context.Context, t *sqlTables) error {
	conn, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.Background())
	for _, sql := range t.statements {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	_, err = (&alluvium{&f.store, conn}).sealTable(ctx, t.largest, t.rows)
	return err
}
