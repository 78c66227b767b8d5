package pastcatalog

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

type noUsers struct{ catalog.Source }

func (noUsers) Users() []*pb.User { return nil }

// newState returns a commit log in which commit 2 creates the tag "release" for commit 1. Each view
// has one column, whose name shows whether it was defined before or after the tag.
func newState() *clusterview.State {
	view := func(id uint32, name, col, refs string) *pb.Definition {
		body := fmt.Appendf(nil, `{"sql":"SELECT 1","named":true,"columns":[{"name":%q,"type":"integer"}],"refs":[%s]}`, col, refs)
		return &pb.Definition{Id: id, Kind: clusterstate.KindView, Name: name, Body: body}
	}
	var changes []*pb.Change
	for i, defs := range [][]*pb.Definition{
		{view(1, "stable", "before", ""), view(2, "replaced", "before", ""),
			view(3, "dependent", "before", `{"name":"replaced","id":2}`), view(4, "old_name", "before", "")},
		{{Id: 5, Kind: clusterstate.KindTag, Name: "release", Body: []byte(`{"tag":{"commit":1}}`)}},
		{view(2, "replaced", "after", ""), view(4, "new_name", "before", ""), view(6, "added", "after", "")},
	} {
		n := uint64(i + 1)
		for _, d := range defs {
			d.Commit = n
			o := &pb.SQLObject{Id: d.Id, Kind: d.Kind, Name: d.Name, Definition: d.Body}
			changes = append(changes, &pb.Change{Entity: &pb.Change_Object{Object: o}})
		}
		changes = append(changes, &pb.Change{Entity: &pb.Change_Commit{Commit: &pb.Commit{Number: n, Index: n, Definitions: defs}}})
	}
	return clusterview.New("", slog.Default()).State().With(changes)
}

func newSource(st *clusterview.State) *Source {
	current := &fixedSource{Source: noUsers{}, objects: slices.Collect(maps.Values(st.Objects))}
	return &Source{Catalog: current, Shared: catalog.New(current), State: func() *clusterview.State { return st }}
}

func TestStatementPaysForEachPastCatalog(t *testing.T) {
	st := newState()
	ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(1 << 20)}
	err := plan.Interruptible(ctx, func() error {
		for range 1000 {
			if _, err := versionAt(st, 1).catalog(&Resolver{src: newSource(st)}); err != nil {
				return err
			}
		}
		return nil
	})
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
}

func TestResolveView(t *testing.T) {
	st := newState()
	src := newSource(st)
	release, variable := &plan.Const{Value: column.TextValue("release")}, &plan.ColRef{Typ: schema.Text}
	type result struct {
		column   string
		invoker  bool
		warnings int
		code     string
	}
	for _, tc := range []struct {
		name, view string
		tag        plan.Expr
		pin        uint64
		want       result
	}{
		{"no tag", "replaced", nil, 0, result{column: "after"}},
		{"unchanged view keeps owner privileges", "stable", release, 0, result{column: "before"}},
		{"replaced view loses owner privileges", "replaced", release, 0, result{column: "before", invoker: true}},
		{"replaced dependency", "dependent", release, 0, result{column: "before", invoker: true}},
		{"name before a rename", "old_name", release, 0, result{column: "before"}},
		{"name after a rename", "new_name", release, 0, result{column: "before"}},
		{"view created after the tag", "added", release, 0, result{column: "after", warnings: 1}},
		{"variable tag and unchanged view", "stable", variable, 0, result{column: "before"}},
		{"variable tag and changed view", "replaced", variable, 0, result{column: "after"}},
		{"pinned", "replaced", nil, 2, result{column: "before", invoker: true}},
		{"pinned before the view", "added", nil, 2, result{code: sqlerr.ObjectNotInState}},
		{"pinned before the tag", "stable", release, 1, result{code: sqlerr.UnknownCommit}},
		{"pinned with a variable tag", "stable", variable, 2, result{code: sqlerr.ObjectNotInState}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			current := catalog.New(src.Catalog)
			opt := plan.Options{Catalog: current, SearchPath: []string{schema.PublicSchema}}
			r := src.Attach(&opt, current)
			if tc.pin > 0 {
				if err := r.Pin(&opt, st, tc.pin); err != nil {
					t.Fatal(err)
				}
			}
			rel, err := opt.Catalog.Relation(t.Context(), "", tc.view, false)
			if err != nil {
				t.Fatal(err)
			}
			rel, err = opt.ResolveAtTag(&fn.Context{Context: t.Context()}, plan.RelationRef{Name: tc.view, Current: rel, Tag: tc.tag})
			var got result
			if err != nil {
				got.code = sqlerr.Code(err)
			} else if rel != nil {
				got = result{column: rel.View.Names[0], invoker: rel.View.Invoker, warnings: len(r.Warnings())}
			}
			if got != tc.want {
				t.Errorf("got %+v (error %v), want %+v", got, err, tc.want)
			}
		})
	}
}

func TestGroupByDefinition(t *testing.T) {
	st := newState()
	src := newSource(st)
	current := catalog.New(src.Catalog)
	r := src.Attach(&plan.Options{SearchPath: []string{schema.PublicSchema}}, current)
	for view, want := range map[string]string{"stable": "[]", "new_name": "[]", "added": "[]", "replaced": "[[release]]", "dependent": "[[release]]"} {
		rel, err := current.Relation(t.Context(), "", view, false)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(r.GroupByDefinition(plan.RelationRef{Name: view, Current: rel})); got != want {
			t.Errorf("%s: got %s, want %s", view, got, want)
		}
	}
}

// Grouping visits each tag, and the definitions of everything that the view reads at that tag.
func TestGroupByDefinitionObservesLimits(t *testing.T) {
	src := newSource(newState())
	current := catalog.New(src.Catalog)
	rel, err := current.Relation(t.Context(), "", "dependent", false)
	if err != nil {
		t.Fatal(err)
	}
	ref := plan.RelationRef{Name: "dependent", Current: rel}
	attach := func() *Resolver { return src.Attach(&plan.Options{SearchPath: []string{schema.PublicSchema}}, current) }

	r := attach()
	if key := r.fingerprint(r.tag(""), ref); len(key) != sha256.Size {
		t.Errorf("the fingerprint has %d bytes, so it grows with the definitions", len(key))
	}
	r.tagEpochs()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_ = plan.Interruptible(&fn.Context{Context: canceled}, func() error {
		t.Errorf("a canceled statement has computed the groups %v", r.GroupByDefinition(ref))
		return nil
	})
	err = plan.Interruptible(&fn.Context{Context: t.Context(), Memory: resource.NewAccount(10)}, func() error {
		attach().GroupByDefinition(ref)
		return nil
	})
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
}
