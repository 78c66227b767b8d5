package pastcatalog

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// epoch is a set of tags that have the same catalog, because no definition changed between them.
type epoch struct {
	*version
	tags []string
}

// tagEpochs partitions the existing tags into epochs, the newest first. It builds one catalog version
// for each epoch instead of one for each tag.
func (r *Resolver) tagEpochs() []*epoch {
	if r.epochs != nil {
		return r.epochs
	}
	st, present := r.present()
	// A tag's catalog depends on the number of changes up to its commit and up to its creation.
	byChanges := map[[2]int]*epoch{}
	var changes []uint64 // the commit of each change so far
	for _, d := range st.DefinitionHistory(present) {
		if !isTagOrHold(d) {
			changes = append(changes, d.Commit)
			continue
		}
		o := st.Tags.Named(d.Name)
		tag, _ := clusterstate.ParseTagOrHold(o)
		if tag == nil || o.Id != d.Id {
			continue
		}
		tagged, _ := slices.BinarySearch(changes, tag.Commit+1)
		key := [2]int{tagged, len(changes)}
		if e := byChanges[key]; e != nil {
			e.tags = append(e.tags, d.Name)
		} else if v := versionOfTag(st, d.Name, present); v != nil {
			byChanges[key] = &epoch{v, []string{d.Name}}
			r.epochs = append(r.epochs, byChanges[key])
		}
	}
	slices.SortStableFunc(r.epochs, func(a, b *epoch) int { return cmp.Compare(b.commit, a.commit) })
	return r.epochs
}

// GroupByDefinition implements plan.TagCatalog. A group begins with a tag of its newest epoch, in which
// the tables' columns have their widest types.
func (r *Resolver) GroupByDefinition(ref plan.RelationRef) (groups [][]string) {
	if isLocal(ref.Current) || r.pinned != nil {
		return nil
	}
	current, index := r.fingerprint(r.tag(""), ref), map[string]int{}
	for _, e := range r.tagEpochs() {
		key := r.fingerprint(e.version, ref)
		if key == current {
			continue
		}
		if _, ok := index[key]; !ok {
			index[key], groups = len(groups), append(groups, nil)
		}
		groups[index[key]] = append(groups[index[key]], e.tags...)
	}
	return groups
}

// fingerprint returns a hash of the tables, and the definitions of the views and functions, that a query on ref
// uses in v. As in such a query, an object that v lacks has its latest definition.
func (r *Resolver) fingerprint(v *version, ref plan.RelationRef) string {
	out := sha256.New()
	latest, seen := r.tag(""), map[uint32]bool{}
	for queue := []*pb.Definition{cmp.Or(r.definitionIn(v, ref), r.definitionIn(latest, ref))}; len(queue) > 0; queue = queue[1:] {
		d := queue[0]
		if d == nil || seen[d.Id] {
			continue
		}
		seen[d.Id] = true
		fmt.Fprintln(out, d.Id)
		if d.Kind == clusterstate.KindTable {
			continue
		}
		chargePlanning(0) // checks for cancellation, because each epoch reads the same definitions again
		out.Write(d.Body)
		var body catalog.Definition
		_ = json.Unmarshal(d.Body, &body) // binding the definition reports the error
		for _, used := range body.Refs {
			queue = append(queue, cmp.Or(v.defs[used.ID], latest.defs[used.ID]))
		}
	}
	return string(out.Sum(nil))
}

// ValidTime implements plan.TagCatalog.
func (r *Resolver) ValidTime(name string) (string, error) {
	st, present := r.present()
	tag, _ := clusterstate.FindTag(st.DefinitionHistory(present), name)
	if tag == nil {
		return "", sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist", name).WithHint("Query system.tags to list the existing tags.")
	}
	return tag.Valid, nil
}
