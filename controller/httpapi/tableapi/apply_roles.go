package tableapi

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// roles plans role changes against the state that the rest of the plan produces. Roles are never
// pruned, because they may have been created with SQL.
func (p *applyPlan) roles(d *documentSet) {
	if len(d.roles) == 0 || len(p.errs) > 0 {
		return
	}
	names := slices.Sorted(maps.Keys(d.roles))
	for _, name := range names {
		doc, dec := &authz.RoleDoc{}, json.NewDecoder(bytes.NewReader(d.roles[name].Document))
		dec.DisallowUnknownFields()
		if err := dec.Decode(doc); err != nil {
			p.fail(d.roles[name], apierr.Invalid("%s", jsontext.Explain(err)))
			return
		}
		p.roleDocs = append(p.roleDocs, doc)
	}
	before, err := p.h.Tables.Simulate(p.h.Cluster.State(), p.cmds)
	var cmds []*pb.Command
	if err == nil {
		cmds, err = before.Commands(p.roleDocs...)
	}
	after := before
	if err == nil {
		after, err = p.h.Tables.Simulate(before.State, cmds)
	}
	if err != nil {
		p.fail(d.roles[names[0]], err)
		return
	}
	all := func(string) bool { return true }
	old, next := before.Docs(all), after.Docs(all)
	for _, name := range names {
		object := rest.AppliedObject{Kind: "role", Name: name, Source: d.roles[name].Source, Action: applyCreate}
		if old[name] != nil {
			object.Action = applyChange
			object.Differences, _ = jsondoc.Diff("", jsondoc.Encode(old[name]), jsondoc.Encode(next[name])) // cannot fail: both inputs are valid JSON
			if before.User(name).ScramVerifier != after.User(name).ScramVerifier {
				object.Note = "with a different password"
			} else if len(object.Differences) == 0 {
				object.Action = applyNone
			}
		}
		p.add(object, nil)
	}
	p.changesRoles = len(cmds) > 0
}

// commitRoles applies the role changes. They need a log entry after the one for the tables, because
// grants refer to the IDs that new tables receive in that first entry.
func (p *applyPlan) commitRoles(ctx context.Context) error {
	cmds, err := p.h.Authz.RoleState(p.h.Cluster.State()).Commands(p.roleDocs...)
	if err != nil {
		return err
	}
	return p.h.Cluster.ProposeBatch(ctx, cmds)
}
