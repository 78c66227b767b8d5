package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog/sysinfo"
	"github.com/alluviumdb/alluvium/broker/catalog/vtable"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/query/fn"
)

// ParseTag reads the definition of a tag.
func ParseTag(o *pb.SQLObject) (*clusterstate.Tag, error) {
	d := Definition{}
	if err := json.Unmarshal(o.Definition, &d); err != nil || d.Tag == nil {
		return nil, fmt.Errorf("could not read tag %q: %w", o.Name, err)
	}
	return d.Tag, nil
}

func systemCommits(c *Catalog, ctx *fn.Context, d *vtable.Def) (*column.Batch, error) {
	list, err := c.src.Commits(ctx)
	if err != nil {
		return nil, err
	}
	r := vtable.NewRowset(d, "commit", "committed_at", "parent", "author", "message", "token", "tables", "rows", "rollback_to", "hash", "removed_rows")
	rights := rightsOf(ctx)
	audits := rights != nil && rights.Can(access.Audit) // the audit log has the statements themselves
	for _, x := range list {
		parent, back := any(nil), any(nil)
		if x.Number > 1 {
			parent = int64(x.Number - 1)
		}
		switch x.Rollback {
		case 0:
		case clusterstate.RollbackToEmpty:
			back = int64(0)
		default:
			back = int64(x.Rollback)
		}
		// The message and token can quote values, and the hash can confirm a guess.
		values := c.seesValues(ctx, x.Tables...) || audits
		if !values {
			x.Author, x.Message, x.Token = "", "", ""
		}
		counts := values || c.holdsForAll(ctx, (*access.Rights).CanViewStats, x.Tables...)
		r.Add(int64(x.Number), x.At, parent, optional(x.Author), optional(x.Message), optional(x.Token), append([]string{}, x.Tables...),
			ifKnown(counts, int64(x.Rows)), back, ifKnown(values, x.Hash), ifKnown(counts, int64(x.Removed)))
	}
	return r.Done(nil), nil
}

// objectsOfKind returns the objects of a kind sorted by name, and the table names by ID.
func (c *Catalog) objectsOfKind(kind string) ([]*pb.SQLObject, map[uint32]string) {
	objects, _ := c.src.Objects()
	tables, _ := c.src.Tables()
	names := map[uint32]string{}
	for _, t := range tables {
		names[t.ID] = t.Name
	}
	objects = slices.DeleteFunc(slices.Clone(objects), func(o *pb.SQLObject) bool { return o.Kind != kind })
	slices.SortFunc(objects, func(a, b *pb.SQLObject) int { return cmp.Compare(a.Name, b.Name) })
	return objects, names
}

func systemTags(c *Catalog, ctx *fn.Context, d *vtable.Def) (*column.Batch, error) {
	r := vtable.NewRowset(d, "tag", "commit", "valid_time", "table_name", "note", "created_by", "created_at", "erased_by")
	objects, names := c.objectsOfKind(KindTag)
	for _, o := range objects {
		t, err := ParseTag(o)
		if err != nil {
			return nil, err
		}
		note, owner := t.Note, o.Owner
		if rights := rightsOf(ctx); rights != nil && !rights.CanViewRole(owner) {
			owner = ""
		}
		if t.Table != 0 && !c.seesValues(ctx, names[t.Table]) {
			note = ""
		}
		r.Add(o.Name, int64(t.Commit), optional(t.Valid), optional(names[t.Table]), optional(note), optional(owner), time.UnixMicro(o.CreatedMicros), erasedBy(c.src.Erasures(t.Table, t.Commit)))
	}
	return r.Done(nil), nil
}

// erasedBy formats the commits that erased rows after a tag's commit. Reads at the tag may lack the
// erased rows.
func erasedBy(commits []uint64) any {
	var out []string
	for _, n := range commits {
		out = append(out, strconv.FormatUint(n, 10))
	}
	return optional(strings.Join(out, ", "))
}

func systemHolds(c *Catalog, _ *fn.Context, d *vtable.Def) (*column.Batch, error) {
	r := vtable.NewRowset(d, "hold", "table_name", "condition", "valid_time", "from_commit", "to_commit", "reason", "created_by", "created_at")
	objects, names := c.objectsOfKind(KindHold)
	for _, o := range objects {
		_, h := clusterstate.ParseTagOrHold(o)
		if h == nil {
			return nil, fmt.Errorf("could not read hold %q", o.Name)
		}
		to := any(nil)
		if h.To > 0 {
			to = int64(h.To)
		}
		r.Add(o.Name, optional(names[h.Table]), optional(h.Where), optional(h.Valid), int64(h.From), to, h.Reason, optional(o.Owner), time.UnixMicro(o.CreatedMicros))
	}
	return r.Done(nil), nil
}

func systemLineage(c *Catalog, ctx *fn.Context, d *vtable.Def) (*column.Batch, error) {
	r := vtable.NewRowset(d, "table_name", "kind", "name", "from_commit", "to_commit", "rows", "removed_rows", "parts", "made_at")
	commits, err := c.src.Commits(ctx)
	if err != nil {
		return nil, err
	}
	list := c.src.Lineage()
	for _, x := range commits {
		d := sysinfo.LineageEntry{Table: strings.Join(x.Tables, ", "), Name: strconv.FormatUint(x.Number, 10), Rows: x.Rows, Removed: x.Removed, Parts: 1, At: x.At}
		switch {
		case x.Rollback == clusterstate.RollbackToEmpty:
			d.Kind = "rollback"
		case x.Rollback > 0:
			d.Kind, d.From, d.To = "rollback", x.Rollback, x.Rollback
		case len(x.Erased) > 0:
			d.Kind, d.From, d.To = "erasure", 1, x.Number
		case x.Removed > 0:
			d.Kind, d.From, d.To = "expiry", 1, x.Number
		case x.Horizon > 0:
			d.Kind, d.From, d.To = "horizon", x.Horizon, x.Number
		default:
			continue
		}
		list = append(list, d)
	}
	for _, x := range list {
		r.Add(x.Table, x.Kind, x.Name, int64(x.From), int64(x.To), int64(x.Rows), int64(x.Removed), int64(x.Parts), x.At)
	}
	return r.Done(nil), nil
}
