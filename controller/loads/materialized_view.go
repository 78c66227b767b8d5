package loads

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The leader schedules the refreshes of all stored materialized views, and records their outcomes in
// pb.Table.Refresh. A broker runs REFRESH for a view that was created with SQL. A Pinot materialized view
// is an OFFLINE table with a query in its config, whose result is loaded like a file;
// controller/DESIGN.md gives the reasons.

// refreshDue reports whether tab stores a SQL view whose schedule calls for a refresh. A failed refresh
// is retried after a tenth of the interval.
func refreshDue(tab *pb.Table, now time.Time) bool {
	interval := tab.View.GetRefreshIntervalMicros()
	retry := tab.Refresh.GetFailedMicros() + max(interval/10, batchPeriod.Microseconds())
	return interval > 0 && now.UnixMicro() >= max(tab.Refresh.GetSucceededMicros()+interval, retry)
}

// refreshView refreshes the materialized view whose rows tab stores. It returns the load that it
// started, or nil.
func (mgr *Manager) refreshView(ctx context.Context, tab *pb.Table, def *schema.Table) (l *pb.Load, err error) {
	st := mgr.Cluster.State()
	if tab.View == nil {
		l, err = mgr.loadView(ctx, tab, def)
	} else if view := st.ViewOf(tab); view != nil {
		err = mgr.Proxy.Execute(ctx, lookup.BaseTables(st, view.Uses, 0), "REFRESH MATERIALIZED VIEW "+proxy.SQLName(view.Name))
	}
	if err != nil || l != nil { // the commit of a REFRESH records its own success
		mgr.RecordRefresh(ctx, tab.Id, err)
	}
	return l, err
}

// RecordRefresh records the outcome of writing to the table that stores a materialized view.
func (mgr *Manager) RecordRefresh(ctx context.Context, table uint32, failure error) {
	record := &pb.RecordRefresh{TableId: table}
	if failure != nil {
		record.Error = strings.ToValidUTF8(fmt.Sprintf("%.1000s", failure), "")
	}
	if _, err := mgr.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_RecordRefresh{RecordRefresh: record}}); err != nil && ctx.Err() == nil {
		mgr.Log.Warn("could not record the refresh of a materialized view", "table", table, "err", err)
	}
}

// loadView refreshes a Pinot materialized view, unless its source tables are unchanged. It returns
// the load that it started, or nil.
func (mgr *Manager) loadView(ctx context.Context, tab *pb.Table, def *schema.Table) (*pb.Load, error) {
	text := lookup.ViewQuery(def.Config)
	if err := mgr.Encryption.InheritKey(ctx, tab, lookup.SourcesOfQuery(mgr.TableNames, mgr.Cluster.State(), tab, text)); err != nil {
		return nil, err
	}
	if now := mgr.Cluster.State().Table(tab.Id); now.GetVersion() > tab.Version {
		if def = lookup.ScheduledLoadTable(now); def == nil {
			return nil, nil
		}
		return mgr.loadBatch(ctx, now, def)
	}
	marks := mgr.sourceFingerprint(tab, text)
	if marks != nil && isCurrentLoad(mgr.Cluster.State(), mgr.Cluster.State().LoadedFiles(tab.Id, marks)) {
		return nil, nil
	}
	path := filepath.Join(mgr.UploadDir, "view-"+proposer.NewKey()+".json")
	f, err := mgr.TempFS.Create(path)
	if err != nil {
		return nil, err
	}
	defer mgr.TempFS.Remove(path)
	if err := errors.Join(mgr.queryView(ctx, def, text, f), f.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", schema.ViewQuery, err)
	}
	l, err := mgr.Begin(ctx, &pb.BeginLoad{TableId: tab.Id, Key: "view-" + proposer.NewKey(), Mode: pb.LoadMode_LOAD_REPLACE_ALL, Files: marks})
	if err != nil {
		return nil, err
	}
	return l, mgr.buildOrAbort(ctx, tab, l, &FileLoad{Path: path, Format: "json"})
}

// sourceFingerprint returns a fingerprint of a view's source tables, in the format of pb.Load.Files. It
// returns nil if changes to a source cannot be detected from the cluster state, as for a table that
// consumes a stream or for another view.
func (mgr *Manager) sourceFingerprint(view *pb.Table, text string) []uint64 {
	names, err := mgr.TableNames(text)
	if err != nil {
		return nil
	}
	st, sum := mgr.Cluster.State(), xxhash.New()
	fmt.Fprintln(sum, view.Version)
	for _, name := range names {
		name, _ = schema.SplitTableName(name)
		known := false
		for tab := range st.Tables() {
			// The table names extracted from the query have no SQL schema, so match tables in any
			// schema.
			if _, own := schema.SplitSchema(tab.Name); !strings.EqualFold(own, name) {
				continue
			}
			if known = true; !describeRows(sum, st, tab) {
				return nil
			}
		}
		if !known {
			return nil
		}
	}
	return []uint64{uint64(view.Id), sum.Sum64()}
}

// describeRows writes a fingerprint that changes whenever the table's rows do. It returns false if
// no such fingerprint can be derived from the cluster state.
func describeRows(w io.Writer, st *state.State, tab *pb.Table) bool {
	fmt.Fprintln(w, tab.Id, tab.Version)
	for seg := range st.TableSegments(tab.Id) {
		if seg.Status < pb.SegmentStatus_SEGMENT_COMMITTED {
			return false
		}
		if clusterstate.Visible(seg) {
			fmt.Fprintln(w, seg.Name, seg.Crc)
		}
	}
	return tab.Type == string(schema.Offline) && !tab.Temporal
}

// queryView runs a view's query on a broker and writes the rows to w as JSON objects.
func (mgr *Manager) queryView(ctx context.Context, def *schema.Table, text string, w io.Writer) error {
	if mgr.WithDefaultLimit == nil {
		return errors.New("cannot refresh the materialized view: no SQL parser is configured on this controller")
	}
	// Like Pinot's task, override the broker's default limit of ten rows.
	text = mgr.WithDefaultLimit(text, math.MaxInt32)
	// Disable null handling, which is on by default for streamed results, so that the view has the
	// same rows as it would in Pinot.
	query := proxy.QueryRequest{SQL: text, Options: "enableNullHandling=false"}
	res, err := mgr.Proxy.PostToBroker(ctx, mgr.Proxy.TablesOfQuery(text), "/query/sql", "application/vnd.alluvium.rows", query)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	return copyRows(w, res.Body, def.Schema)
}

// responseLine is the header (columns) or trailer (outcome) of a streamed broker response.
type responseLine struct {
	DataSchema    *struct{ ColumnNames []string }
	Exceptions    []struct{ Message string }
	Error         string
	PartialResult bool
}

// copyRows converts the rows of a streamed broker response to JSON objects. It fails if the result
// is incomplete or has a column that is not in schema s.
func copyRows(w io.Writer, answer io.Reader, s *schema.Schema) error {
	in, out := json.NewDecoder(answer), bufio.NewWriter(w)
	var names []string
	for {
		var line json.RawMessage
		if err := in.Decode(&line); err != nil {
			return fmt.Errorf("the broker's response was interrupted: %w", err)
		}
		if line[0] == '[' {
			if err := writeObject(out, names, line); err != nil {
				return err
			}
			continue
		}
		var l responseLine
		switch err := json.Unmarshal(line, &l); {
		case err != nil:
			return err
		case len(l.Exceptions) > 0:
			return errors.New(l.Exceptions[0].Message)
		case l.Error != "":
			return errors.New(l.Error)
		case l.DataSchema == nil && (names == nil || l.PartialResult):
			return errors.New("the broker's response is incomplete")
		case l.DataSchema == nil:
			return out.Flush()
		}
		names = l.DataSchema.ColumnNames
		if i := slices.IndexFunc(names, func(n string) bool { return s.Index(n) < 0 }); i >= 0 {
			return fmt.Errorf("the query result does not match the materialized view: the view's schema has no column %q%s",
				names[i], apierr.DidYouMean(names[i], lookup.ColumnNames(s)))
		}
	}
}

func writeObject(w io.Writer, names []string, row json.RawMessage) error {
	var values []json.RawMessage
	if err := json.Unmarshal(row, &values); err != nil || len(values) != len(names) {
		return fmt.Errorf("a row in the broker's response is malformed: expected %d columns", len(names))
	}
	object := make(map[string]json.RawMessage, len(names))
	for i, name := range names {
		object[name] = values[i]
	}
	return json.NewEncoder(w).Encode(object)
}
