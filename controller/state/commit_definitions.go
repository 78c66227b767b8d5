package state

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// addDefinitions updates the recorded definitions. Earlier states share the map, so it is copied.
func (l *CommitLog) addDefinitions(changes []*pb.Definition) {
	if changes = withoutTags(changes); len(changes) == 0 {
		return
	}
	next := clusterstate.Definitions{}
	maps.Copy(next, l.definitions)
	next.Apply(changes...)
	l.definitions = next
}

func withoutTags(changes []*pb.Definition) []*pb.Definition {
	return slices.DeleteFunc(slices.Clone(changes), func(d *pb.Definition) bool { return d.Kind == clusterstate.KindTag })
}

// changedCatalog is the catalog of a state without the tags that a command has left alone.
type changedCatalog struct {
	*State
	touched map[uint32]bool
}

// Objects implements clusterstate.Catalog.
func (c changedCatalog) Objects() iter.Seq[*pb.SQLObject] {
	objects := slices.Collect(c.ObjectsExceptTags())
	for _, id := range slices.Sorted(maps.Keys(c.touched)) {
		if o := c.Object(id); o.GetKind() == clusterstate.KindTag {
			objects = append(objects, o)
		}
	}
	return slices.Values(objects)
}

// WithDefinitions adds the catalog definitions that a command changed to the command's commit c. If
// c is nil, it creates a commit when needed. It compares the catalogs before and after the command,
// so that no kind of DDL can bypass the commit log.
//
// Creating a table needs no commit, because an empty table affects no result. DDL also needs no
// commit until the cluster has its first temporal table. Such definitions are recorded at the start
// of a later commit.
func (l *CommitLog) WithDefinitions(c *pb.Commit, cmd *pb.Command, before, after *State, changes []*pb.Change) *pb.Commit {
	touched := map[uint32]bool{}
	for _, change := range changes {
		if o := change.GetObject(); o != nil && clusterstate.MayBeCovered(o) {
			touched[o.Id] = true
		} else if t := change.GetTable(); t.GetTemporal() {
			touched[t.Id] = true
		}
	}
	if len(touched) == 0 && !slices.ContainsFunc(c.GetTables(), func(t *pb.TableCommit) bool { return l.definitions[t.TableId] == nil }) {
		return c
	}
	if c == nil && l.head == 0 && !hasTemporalTable(before) {
		return nil
	}
	bodies := clusterstate.TableBodies{}
	maps.Copy(bodies, l.bodies)
	old := bodies.CoveredDefinitions(changedCatalog{before, touched}, l.definitions)
	changed := old.ChangesTo(bodies.CoveredDefinitions(changedCatalog{after, touched}, old))
	maps.DeleteFunc(bodies, func(t *pb.Table, _ []byte) bool { return after.Table(t.Id) != t })
	l.bodies = bodies
	var summary []string
	for _, d := range changed {
		if touched[d.Id] && (d.Kind != clusterstate.KindTable || old[d.Id] != nil) {
			summary = append(summary, describe(old[d.Id], d))
		}
	}
	if len(summary) == 0 && len(c.GetTables()) == 0 {
		return c
	}
	user := cmd.User
	for _, part := range cmd.GetBatch().GetCommands() { // the batch of a transaction has no user
		user = cmp.Or(user, part.User)
	}
	if c == nil {
		c = &pb.Commit{Author: user}
	}
	if c.Message == "" && len(c.Tables) == 0 {
		c.Message = strings.Join(summary, "; ")
	}
	// Only the first commit can find tags that no commit has recorded.
	c.Definitions = withoutTags(l.definitions.ChangesTo(old))
	if l.head == 0 {
		c.Definitions = l.definitions.ChangesTo(clusterstate.CoveredDefinitions(before, nil))
	}
	c.Definitions = append(c.Definitions, changed...)
	for _, d := range c.Definitions {
		d.Commit = l.head + 1
		payer := user
		if payer == "" || !touched[d.Id] { // a user must not pay for another's table that no commit has recorded yet
			payer = cmp.Or(after.Owner(d.Id), user)
		}
		if payer != c.Author {
			d.Payer = payer
		}
	}
	return c
}

func hasTemporalTable(c clusterstate.Catalog) bool {
	for t := range c.Tables() {
		if t.Temporal {
			return true
		}
	}
	return false
}

// describe summarizes a change for the commit message. old is nil for a new object.
func describe(old, d *pb.Definition) string {
	kind := strings.ToUpper(d.Kind)
	switch {
	case d.Dropped:
		return fmt.Sprintf("DROP %s %s", kind, d.Name)
	case old == nil:
		return fmt.Sprintf("CREATE %s %s", kind, d.Name)
	case old.Name != d.Name:
		return fmt.Sprintf("ALTER %s %s RENAME TO %s", kind, old.Name, d.Name)
	}
	return fmt.Sprintf("ALTER %s %s", kind, d.Name)
}
