package loads

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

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

// A Pinot materialized view is an OFFLINE table with a query in its config. The leader runs the
// query on a broker and loads the result like a file, replacing all rows. SQL materialized views
// are separate, and brokers refresh them; controller/DESIGN.md gives the reasons.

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
	sources := mgr.Proxy.TablesOfQuery(text)
	brokers := slices.DeleteFunc(mgr.Proxy.LiveBrokers(ctx), func(in *pb.Instance) bool { return !proxy.ServesAll(in, sources) })
	if len(brokers) == 0 {
		return errors.New("no broker is available to query the materialized view's source tables")
	}
	if mgr.WithDefaultLimit == nil {
		return errors.New("cannot refresh the materialized view: no SQL parser is configured on this controller")
	}
	// Like Pinot's task, override the broker's default limit of ten rows.
	text = mgr.WithDefaultLimit(text, math.MaxInt32)
	// Disable null handling, which is on by default for streamed results, so that the view has the
	// same rows as it would in Pinot.
	body, err := json.Marshal(proxy.QueryRequest{SQL: text, Options: "enableNullHandling=false"})
	if err != nil {
		return err
	}
	addr := brokers[mgr.Proxy.NextBrokerIndex()%len(brokers)].HttpAddr
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/query/sql", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+mgr.Secret)
	req.Header.Set("Accept", "application/vnd.alluvium.rows")
	res, err := mgr.Proxy.HTTP.Do(req)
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
