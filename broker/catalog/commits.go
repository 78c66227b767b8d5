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
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// ParseTag decodes the definition of a tag, which is a name for a commit in the history of temporal
// tables.
func ParseTag(o *pb.SQLObject) (*clusterstate.Tag, error) {
	d := Definition{}
	if err := json.Unmarshal(o.Definition, &d); err != nil || d.Tag == nil {
		return nil, fmt.Errorf("could not read tag %q: %w", o.Name, err)
	}
	return d.Tag, nil
}

// commitAccess returns how much the session may see of a commit to the named tables.
func (c *Catalog) commitAccess(ctx *fn.Context, tables []string) commitAccess {
	switch privileges := sessionPrivileges(ctx); {
	case privileges == nil || privileges.Can(access.Administer):
		return accessEverything
	case !privileges.Can(access.Monitor) && !c.readsAny(privileges, tables):
		return accessNothing
	case c.seesValues(ctx, tables...) || privileges.Can(access.Audit):
		// A user with the AUDIT privilege can already read the committed statements in the audit
		// log.
		return accessEverything
	case c.allowedOnAll(ctx, (*access.EffectivePrivileges).CanViewStats, tables...):
		return accessCounts
	}
	return accessExistence
}

// DescribeCommit returns the author and message of a commit as system.commits shows them.
func (c *Catalog) DescribeCommit(ctx *fn.Context, commit uint64) (author, message string, err error) {
	log := c.src.Commits()
	s, err := log.Summary(ctx, commit)
	if err != nil || c.commitAccess(ctx, log.TableNames(s.Tables)) != accessEverything {
		return "", "", err
	}
	return s.Author, s.Message, nil
}

// TemporalTableIDs returns the sorted IDs of all temporal tables.
func (c *Catalog) TemporalTableIDs() (ids []uint32) {
	tables := c.snapshot().tables
	for _, t := range tables {
		if t.Model().KeepsHistory() {
			ids = append(ids, t.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// objectsOfKind returns the objects of a kind sorted by name, and the table names by ID.
func (c *Catalog) objectsOfKind(kind string) ([]*pb.SQLObject, map[uint32]string) {
	objects, _ := c.src.Objects()
	if kind == KindTag {
		objects = slices.Collect(c.Tags().All())
	}
	tables := c.snapshot().tables
	names := map[uint32]string{}
	for _, t := range tables {
		names[t.ID] = t.Name
	}
	objects = slices.DeleteFunc(slices.Clone(objects), func(o *pb.SQLObject) bool { return o.Kind != kind })
	slices.SortFunc(objects, func(a, b *pb.SQLObject) int { return cmp.Compare(a.Name, b.Name) })
	return objects, names
}

func systemTags(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "tag", "commit", "valid_time", "table_name", "note", "created_by", "created_at", "erased_by")
	objects, names := c.objectsOfKind(KindTag)
	for _, o := range objects {
		t, err := ParseTag(o)
		if err != nil {
			return nil, err
		}
		note, owner := t.Note, o.Owner
		if privileges := sessionPrivileges(ctx); privileges != nil && !privileges.CanViewRole(owner) {
			owner = ""
		}
		if t.Table != 0 && !c.seesValues(ctx, names[t.Table]) {
			note = ""
		}
		r.Add(o.Name, int64(t.Commit), optional(t.Valid), optional(names[t.Table]), optional(note),
			optional(owner), time.UnixMicro(o.CreatedMicros), erasedBy(c.src.Erasures(t)))
	}
	return r.Done(nil), nil
}

// erasedBy formats the numbers of the ERASE commits that follow a tag's commit. A query as of the
// tag may lack the rows that they erased.
func erasedBy(commits []uint64) any {
	var out []string
	for _, n := range commits {
		out = append(out, strconv.FormatUint(n, 10))
	}
	return optional(strings.Join(out, ", "))
}

func systemHolds(c *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "hold", "table_name", "condition", "valid_time", "from_commit", "to_commit", "reason", "created_by", "created_at")
	objects, names := c.objectsOfKind(KindHold)
	for _, o := range objects {
		_, h := clusterstate.ParseTagOrHold(o)
		if h == nil {
			return nil, fmt.Errorf("could not read legal hold %q", o.Name)
		}
		to := any(nil)
		if h.To > 0 {
			to = int64(h.To)
		}
		for _, table := range h.Tables() {
			r.Add(o.Name, optional(names[table]), optional(h.Where), optional(h.Valid), int64(h.From),
				to, h.Reason, optional(o.Owner), time.UnixMicro(o.CreatedMicros))
		}
	}
	return r.Done(nil), nil
}

func systemLineage(c *Catalog, ctx *fn.Context, d *relationDef, names nameFilter) (*column.Batch, error) {
	r := newRowset(d, "table_name", "kind", "name", "from_commit", "to_commit", "rows", "removed_rows", "parts", "created_at")
	removals, err := commitLineage(ctx, c.src.Commits())
	if err != nil {
		return nil, err
	}
	for _, x := range append(c.src.Lineage(names.hasTable), removals...) {
		r.Add(x.Table, x.Kind, x.Name, int64(x.From), int64(x.To), int64(x.Rows), int64(x.Removed), int64(x.Parts), x.At)
	}
	return r.Done(nil), nil
}
