package node

import (
	"fmt"
	"testing"
)

func TestGeneratedColumnsOfSplitRows(t *testing.T) {
	t.Parallel()
	conn := connect(t, startSecuredNode(t, nil))
	// The statements below split rows at January 10. Each generated column fails with the given
	// SQLSTATE when it is recomputed for the part that ends on that day.
	for column, state := range map[string]string{
		"varchar(2) GENERATED ALWAYS AS (repeat('x', extract(day FROM vt)::int)) STORED": "22001",
		"int NOT NULL GENERATED ALWAYS AS (nullif(vt - vf, 9)) STORED":                   "23502",
		"int GENERATED ALWAYS AS (v / (vt - vf - 9)) STORED":                             "22012",
	} {
		scripted(t, conn, fmt.Sprintf(`
			CREATE TABLE split (k int, f real DEFAULT 0.1234567, c char(3) DEFAULT 'a', v int, vf date, vt date, g %s, KEY (k, f, c), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING
			INSERT INTO split (k, v, vf, vt) SELECT k, 1, '2024-01-01', '2024-02-01' FROM generate_series(1, 1100) k
			DELETE FROM split FOR PORTION OF VALID_TIME FROM '2024-01-10' TO '2024-02-01' WHERE k = 1 -- %[2]s
			UPDATE split FOR PORTION OF VALID_TIME FROM '2024-01-10' TO '2024-02-01' SET v = 2 -- %[2]s
			PUT INTO split (k, v, vf, vt) VALUES (2, 2, '2024-01-10', '2024-02-01'), (0, 2, '2024-01-10', '2024-02-01') -- %[2]s
			UPDATE split FOR PORTION OF VALID_TIME FROM '2024-01-02' TO '2024-02-01' SET v = 2 WHERE k = 1`, column, state))
		expectAnswer(t, conn, "SELECT count(g) FROM split", "1101")
		scripted(t, conn, "DROP TABLE split")
	}
}
