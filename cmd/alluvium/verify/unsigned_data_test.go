package verify

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment/format"
)

// TestFalseMetadata changes what no digest covers, and expects an error that names it.
func TestFalseMetadata(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	writeIndexedTable(c)
	c.run("ALTER TABLE x ADD COLUMN late int\nALTER TABLE x ALTER COLUMN late SET DEFAULT 7\nALTER TABLE x RENAME COLUMN s TO renamed\nCREATE INDEX ON x USING bloom (n)")
	authentic := newForger(t, c.stop(), c.deep)
	if r, err := authentic.verify(); err != nil || len(r.Warnings) > 0 {
		t.Fatalf("authentic store: %+v, %v", r, err)
	}
	const n, s = 1, 2 // positions of columns
	expect := func(f *forger, want string) {
		t.Helper()
		if r, err := f.verify(); !strings.Contains(fmt.Sprint(r, err), want) {
			t.Errorf("got %+v, %v, want %q", r, err, want)
		}
	}
	for want, edit := range map[string]func(file, footer []byte, d *format.Footer){
		"wrong minimum or maximum":   func(_, _ []byte, d *format.Footer) { d.Meta.Columns[n].Max.I = 10 },
		"wrong sort order":           func(_, _ []byte, d *format.Footer) { d.Meta.Columns[n].Sorted = true },
		"wrong time range":           func(_, _ []byte, d *format.Footer) { d.Meta.HasTime = true },
		"more rows than all commits": func(_, _ []byte, d *format.Footer) { d.Meta.NumDocs = math.MaxInt32 },
		// The table's indexes have changed since the file was built, so the verifier cannot tell.
		"--allow-unverified-indexes": func(file, _ []byte, d *format.Footer) {
			const bloomRole = 8
			b := d.Columns[s].Buffer(bloomRole)
			file[b.Offset+b.Length-1]++
		},
	} {
		f := authentic.attempt()
		undo := f.editSegment(f.sealedSegments()[0], edit)
		expect(f, want)
		undo()
	}

	f := authentic.attempt()
	f.sealedSegments()[0].ColumnStats[2]++
	expect(f, "column statistics")

	f = authentic.attempt()
	f.rewriteSegment(f.sealedSegments()[0], func(rows *column.Batch, _ int) []*column.Batch {
		late := slices.IndexFunc(rows.Cols, func(v *column.Vector) bool { return v.IsNull(0) })
		rows.Cols[late] = rows.Cols[n]
		return []*column.Batch{rows}
	})
	expect(f, `have a value in column "late"`)
}

// TestFalsePin claims that a table has retained a commit that only another table's held tag names.
func TestFalsePin(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE a (k int PRIMARY KEY, v int) WITH SYSTEM VERSIONING
		CREATE TABLE b (k int PRIMARY KEY) WITH SYSTEM VERSIONING
		PUT INTO a VALUES (1, 1)
		PUT INTO a VALUES (1, 2)
		PUT INTO a VALUES (1, 3)
		CREATE TAG 'other' ON b AT VERSION 1 HOLD
		CREATE TAG 'own' ON a AT VERSION 2
		ALTER TABLE a RETAIN SYSTEM_TIME '1 second'
		SELECT pg_sleep(1.1)
		EXPIRE a`)
	f := newForger(t, c.stop(), c.deep)
	if _, err := f.verify(); err != nil {
		t.Fatalf("authentic store: %v", err)
	}
	horizon := entities(f, (*pb.Change).GetTable)[0].Horizon
	horizon.Pins = append(horizon.Pins, &pb.Pin{From: 1, To: 1})
	if _, err := f.verify(); !strings.Contains(fmt.Sprint(err), "exempt from expiry") {
		t.Errorf("false pin: got %v", err)
	}
}

// TestAmbiguousValues makes changes that keep the order and the numeric value of everything in a block.
func TestAmbiguousValues(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE moved (k int PRIMARY KEY, a int, b int) WITH SYSTEM VERSIONING
		CREATE TABLE zeros (k int PRIMARY KEY, d numeric, wide numeric(30, 2), narrow numeric(9, 2), list numeric[]) WITH SYSTEM VERSIONING
		BEGIN; PUT INTO moved VALUES (1, 10, 20); ALTER TABLE moved DROP COLUMN a; ALTER TABLE moved ADD COLUMN c int; COMMIT
		PUT INTO zeros SELECT i, round(1.5, 1 + i % 3), round(2, i % 3), 3, ARRAY[0, 0.0, round(1, 50 + i % 2)] FROM generate_series(1, 300) i
		ALTER TABLE zeros ALTER COLUMN narrow TYPE numeric
		VERIFY zeros => 2 300 ok 3 0 ok`)
	c.seal("zeros")
	c.run("VERIFY zeros => 2 300 ok 3 0 ok")
	c.run("ERASE FROM zeros WHERE k = 1") // rewrites the segment
	c.seal("moved")
	authentic := newForger(t, c.stop(), c.deep)
	if _, err := authentic.verify(); err != nil {
		t.Fatalf("authentic store: %v", err)
	}
	for table, values := range map[string]map[int]column.Value{
		"moved": {1: column.IntValue(schema.Int32, 10), 2: column.IntValue(schema.Int32, 20)},
		"zeros": {1: {Type: schema.Numeric, D: column.DecimalFromInt64(15, 1)}},
	} {
		f := authentic.attempt()
		segs := slices.DeleteFunc(f.sealedSegments(), func(s *pb.Segment) bool { return s.TableId != f.st.TableByName(table).Id })
		commit := f.rewriteSegment(segs[0], func(rows *column.Batch, _ int) []*column.Batch {
			for i, x := range values {
				rows.Cols[i] = column.NewConst(x, rows.N).Flatten()
			}
			return []*column.Batch{rows}
		})
		if _, err := f.verify(); !namesCommit(err, commit) || !strings.Contains(err.Error(), "digest") {
			t.Errorf("%s: got %v", table, err)
		}
	}
}

// TestFalseMaximum restores a cluster from a segment that queries skip wrongly.
func TestFalseMaximum(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run("CREATE TABLE losses (desk int PRIMARY KEY, amount int) WITH SYSTEM VERSIONING\nINSERT INTO losses VALUES (1, 5), (2, 60)")
	c.seal("losses")
	home := c.deep
	f := newForger(t, c.stop(), c.deep)
	f.editSegment(f.sealedSegments()[0], func(_, _ []byte, d *format.Footer) { d.Meta.Columns[1].Max.I = 10 })
	f.write(0)
	copyDir(home, c.deep)
	restored, _ := c.restore(t, home)
	const query = "SELECT count(*) FROM losses WHERE amount > 50"
	restored.await(query, "0")
	if got, err := restored.query("VERIFY losses"); !strings.Contains(got, `wrong minimum or maximum in column "amount"`) {
		t.Errorf("VERIFY: got %q, %v", got, err)
	}
	f.opt.Receipt = restored.receipt(query)
	if _, err := f.verify(); !errors.As(err, new(*ForgeryError)) {
		t.Errorf("false receipt: got %v", err)
	}
}

// TestAbandonedTimeline restores a state that lacks a signed commit, and signs a longer history.
func TestAbandonedTimeline(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run("CREATE TABLE p (k int PRIMARY KEY) WITH SYSTEM VERSIONING\nPUT INTO p VALUES (1)")
	opt := c.stop()
	abandoned, first := c.restore(t, c.deep)
	abandoned.run("PUT INTO p VALUES (2)")
	abandoned.shutDown()
	check(os.RemoveAll(filepath.Join(c.deep, "state", first.Cluster)))
	if _, err := Run(t.Context(), opt); !errors.Is(err, ErrTruncated) {
		t.Errorf("without the state of the signed commit: got %v", err)
	}
	fork, second := c.restore(t, c.deep)
	if len(first.LostCheckpoints) != 0 || len(second.LostCheckpoints) != 1 || second.LostCheckpoints[first.Cluster] != 2 {
		t.Errorf("lost heads: got %v and %v", first.LostCheckpoints, second.LostCheckpoints)
	}
	fork.run("PUT INTO p VALUES (3)\nPUT INTO p VALUES (4)")
	fork.shutDown()
	opt.Cluster = second.Cluster
	if _, err := Run(t.Context(), opt); !namesCommit(err, 2) {
		t.Errorf("fork: got %v", err)
	}
	opt.AllowForks = []string{first.Cluster}
	if r, err := Run(t.Context(), opt); err != nil || len(r.Warnings) != 1 {
		t.Errorf("allowed fork: got %+v, %v", r, err)
	}
}

// TestDisclosures checks that a valid receipt comes with the changes that matter, and with no others.
func TestDisclosures(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE fees (k int PRIMARY KEY, fee int) WITH SYSTEM VERSIONING
		CREATE TABLE other (k int PRIMARY KEY) WITH SYSTEM VERSIONING
		PUT INTO fees VALUES (1, 100), (2, 900)
		CREATE FUNCTION net(x bigint) RETURNS bigint LANGUAGE sql AS 'SELECT x - 2'
		CREATE OR REPLACE FUNCTION net(x bigint) RETURNS bigint LANGUAGE sql AS 'SELECT x - 1'
		CREATE VIEW total AS SELECT net(sum(fee)) FROM fees
		DROP TABLE other
		CREATE TAG 'filed'
		DROP TAG 'filed'
		CREATE TAG 'filed'
		CREATE TAG 'unrelated'
		DROP TAG 'unrelated'
		CREATE OR REPLACE FUNCTION net(x bigint) RETURNS bigint LANGUAGE sql AS 'SELECT x'
		ERASE FROM fees WHERE k = 2`)
	receipt := c.receipt("SELECT * FROM total FOR TAG 'filed'")
	opt := c.stop()
	expect := func(pattern string) *Report {
		t.Helper()
		r := must(Run(t.Context(), opt))
		if got := strings.Join(r.Warnings, "\n"); !regexp.MustCompile("^" + pattern + "$").MatchString(got) {
			t.Errorf("got warnings:\n%s\nwant %s", got, pattern)
		}
		return r
	}
	expect(`.* erased 1 row from table "fees".*\n.* dropped table "other"`)
	opt.Receipt = receipt
	r := expect(`.* erased 1 row .*\n.* dropped tag "filed"\n.* redefined function "net.*`)
	if len(r.Tags) != 1 || r.Tags[0].Name != "filed" || *r.Result.Rows[0][0] != "99" {
		t.Errorf("got %+v", r)
	}
}
