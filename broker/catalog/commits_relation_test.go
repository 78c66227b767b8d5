package catalog

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// archive is a fake controller that serves archived commit records and counts the requests.
type archive struct {
	api.Controller
	runs    map[uint64][]byte
	fetches int
}

func (a *archive) ReadCommits(_ context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error) {
	a.fetches++
	return &pb.CommitRecords{Data: a.runs[r.First]}, nil
}

// newLog returns a log of 5,050 commits, one per second from the Unix epoch. The first 5,000 are
// archived in groups of 100.
func newLog(t *testing.T) (commitlog.Log, *archive) {
	a := &archive{runs: map[uint64][]byte{}}
	var changes []*pb.Change
	var recent []*pb.Commit
	for n := uint64(1); n <= 5050; n++ {
		c := &pb.Commit{
			Number: n, Index: n, TimeMicros: int64(n) * 1e6, Author: fmt.Sprint("user", n%3), Token: fmt.Sprint("file", n),
			Tables: []*pb.TableCommit{{TableId: 1, FirstSeq: n - 1, EndSeq: n}},
		}
		if n%2520 == 0 {
			c.Tables[0].Rollback = 7
		}
		c.Hash = clusterstate.CommitHash(c)
		if recent = append(recent, c); len(recent) == 100 {
			run, records, err := clusterstate.PackCommits(recent)
			if err != nil {
				t.Fatal(err)
			}
			a.runs[run.First], recent = records, nil
			changes = append(changes, &pb.Change{Entity: &pb.Change_CommitRun{CommitRun: run}})
		}
	}
	for _, c := range recent {
		changes = append(changes, &pb.Change{Entity: &pb.Change_Commit{Commit: c}})
	}
	return commitlog.Log{State: clusterview.New("", slog.Default()).State().With(changes), Controller: a, Cache: commitlog.NewCache()}, a
}

// commitQuery returns all values of a query on the relation c.
func commitQuery(t *testing.T, v *plan.Virtual, text string) (values []string) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	ctx := &fn.Context{Context: t.Context()}
	parsed, err := sql.Parse(text, false)
	must(err)
	q, err := compiler.Prepare(ctx, &parsed[0], plan.Options{Catalog: plan.Overlay{
		Base:      plan.EmptyCatalog{},
		Relations: map[string]*plan.Relation{"c": {Virtual: v}},
	}})
	must(err)
	root, err := q.Bind(ctx, nil)
	must(err)
	rows, err := rel.Run(ctx, root, rel.Env{})
	must(err)
	defer rows.Close()
	for {
		b, err := rows.Next()
		if must(err); b == nil {
			return values
		}
		for i := range b.N {
			for _, col := range b.Cols {
				if !col.IsNull(i) {
					values = append(values, textio.FormatValue(ctx, col.Value(i)))
				}
			}
		}
	}
}

// TestSkipsCommits checks that queries return the same rows as a full scan while reading only a
// limited number of archives and commits.
func TestSkipsCommits(t *testing.T) {
	log, a := newLog(t)
	d := relationDefs()[slices.IndexFunc(relationDefs(), func(d *relationDef) bool { return d.Name == "commits" })]
	visited := 0
	v := newCommitsRelation(d, func() commitlog.Log { return log }, func(*fn.Context, []string) commitAccess { visited++; return accessEverything })
	full := &plan.Virtual{Name: v.Name, Cols: v.Cols, Where: func(ctx *fn.Context, _ []int, _ plan.Expr) (func() (*column.Batch, error), error) {
		return v.Where(ctx, slices.Collect(maps.Values(d.Index)), nil)
	}}
	shared := log.Cache
	f := func(text string, maxFetches, maxCommits int) {
		t.Helper()
		log.Cache = shared
		want := commitQuery(t, full, text)
		log.Cache, a.fetches, visited = commitlog.NewCache(), 0, 0
		if got := commitQuery(t, v, text); !slices.Equal(got, want) || a.fetches > maxFetches || visited > maxCommits {
			t.Errorf("%s: %q from %d runs and %d commits, want %q", text, got, a.fetches, visited, want)
		}
	}
	const few, all = 30, 6000
	f("SELECT * FROM c WHERE commit = 100", 1, few)
	f("SELECT author FROM c WHERE commit IN (-1, 0, 101, 102, 5050, 5051) ORDER BY commit DESC LIMIT 2", 1, few)
	f("SELECT * FROM c WHERE commit BETWEEN 4999 AND 5002", 1, few)
	f("SELECT * FROM c WHERE commit < 0", 0, few)
	f("SELECT (SELECT max(commit) FROM c)", 0, few)
	f("SELECT max(commit) FROM c WHERE committed_at <= '1970-01-01 00:10+00'", 0, few)
	f("SELECT min(committed_at) FROM c WHERE committed_at >= '1970-01-01 00:10+00' AND committed_at < 'infinity'", 0, few)
	f("SELECT max(commit) FROM c WHERE author = 'user0'", 0, few)
	f("SELECT coalesce(max(commit), 0) FROM c WHERE token = 'file250'", 1, few)
	f("SELECT token FROM c ORDER BY commit DESC LIMIT 7 OFFSET 3", 0, few)
	f("SELECT parent + 1, hash FROM c ORDER BY committed_at LIMIT 2", 1, few)
	f("SELECT author FROM (VALUES (7::int8), (7), (NULL), (300)) v (n) LEFT JOIN c ON commit = n ORDER BY n", 2, few)
	f("SELECT min(commit), max(commit), count(*) FROM c", 0, all)
	f("SELECT max(commit) FILTER (WHERE parent < 9) FROM c", 0, all)
	f("SELECT max(commit) FROM c GROUP BY author ORDER BY 1", 50, all)
	f("SELECT commit FROM c ORDER BY author, commit DESC LIMIT 2", 50, all)
	f("SELECT commit FROM c WHERE commit = 7.0 OR commit = 8.5", 0, all)
}

func TestLineage(t *testing.T) {
	log, _ := newLog(t)
	list, err := commitLineage(t.Context(), log)
	if err != nil || len(list) != 2 || list[0].Name != "2520" || list[1].Name != "5040" || list[0].From != 7 {
		t.Errorf("lineage: %v, %v", list, err)
	}
}
