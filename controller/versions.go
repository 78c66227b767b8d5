package controller

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/segment"
)

// halted returns a 503 error if this controller has stopped applying the log.
func (p *clusterService) halted() error {
	if p.node == nil || p.node.Halted() == nil {
		return nil
	}
	return api.Errorf(http.StatusServiceUnavailable, "%v", p.node.Halted())
}

// tooNew sets a command's version. It returns a retryable rejection if a voter does not support the
// command and would halt on it.
func (p *clusterService) tooNew(cmd *pb.Command) *pb.ApplyResponse {
	if err := p.node.Halted(); err != nil {
		return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: err.Error()}
	}
	level, behind := commandLevel(p.node.Voters(), p.ID, p.State())
	if state.CheckVersion(0, cmd) == nil && state.SetVersion(cmd, level) {
		if cmd.Version > 1 {
			cmd.Release = p.Version
		}
		return nil
	}
	return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: fmt.Sprintf(
		"the change (%s) requires command version %d, which some controllers do not support: upgrade %s and retry",
		state.Kind(cmd), cmd.Version, strings.Join(behind, ", "))}
}

// versionRegistered reports whether the cluster state has this controller's command version. Until
// it has, the other controllers reject the commands that they cannot assume this one to know.
func (p *clusterService) versionRegistered() bool {
	return p.State().Instance(p.ID).GetCommandVersion() == state.CommandVersion
}

// hasUnregisteredVoter reports whether another voter is missing from the local state.
func (p *clusterService) hasUnregisteredVoter() bool {
	st := p.State()
	for id := range p.node.Voters() {
		if id != p.ID && st.Instance(id) == nil {
			return true
		}
	}
	return false
}

// commandLevel returns the highest command version that all voters support, and the voters at that
// version. An unregistered voter counts as version 1.
func commandLevel(voters map[string]string, self string, st *state.State) (level uint32, behind []string) {
	level = state.CommandVersion
	for id := range voters {
		in := st.Instance(id)
		knows := max(in.GetCommandVersion(), 1)
		if id == self {
			knows = state.CommandVersion
		}
		if knows > level {
			continue
		}
		if knows < level {
			level, behind = knows, nil
		}
		behind = append(behind, strings.TrimSpace(id+" "+in.GetBuild()))
	}
	slices.Sort(behind)
	return level, behind
}

// tooEarly rejects commands that enable a feature before all brokers and servers support it. An old
// broker would, for example, ignore privileges or read partly expired history.
func (c *Controller) tooEarly(cmd *pb.Command) *pb.ApplyResponse {
	if asksLenience(cmd) {
		if err := c.tables.allKnowLenience(); err != nil {
			return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: err.Error()}
		}
	}
	if err := c.auditLog.mayAudit(cmd); err != nil {
		return &pb.ApplyResponse{Code: http.StatusConflict, Error: err.Error()}
	}
	if state.Restricts(cmd) {
		if err := c.cluster.allKnow("privileges and would expose all data to every user", knowsPrivileges); err != nil {
			return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: err.Error()}
		}
	}
	forgets := slices.ContainsFunc(cmd.GetCommitWrites().GetTables(), func(w *pb.TableWrites) bool { return w.Horizon != nil })
	if !forgets && cmd.GetArchiveCommits() == nil {
		return nil
	}
	if err := c.liveness.allKnowHorizons(); err != nil {
		return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: err.Error()}
	}
	return nil
}

// allKnowHorizons returns an error that names a live broker or server without support for history
// retention.
func (t *livenessService) allKnowHorizons() error {
	for in := range t.Cluster.State().Instances() {
		if !api.KnowsHorizons(in) && t.leases.silent(in.Id) <= t.Lease {
			return api.Errorf(http.StatusServiceUnavailable, "%s %s does not support history retention for temporal tables: upgrade it and retry", in.Id, in.Build)
		}
	}
	return nil
}

// allKnow returns a 503 error unless knows is true for every broker, server and minion. Offline
// instances count, because they would return with the same version; instances that never started do
// not. Controllers are covered by command versions.
func (p *clusterService) allKnow(what string, knows func(*pb.Instance) bool) error {
	for in := range p.State().Instances() {
		if !in.Removed && in.Role != pb.Role_ROLE_CONTROLLER && !neverStarted(in) && !knows(in) {
			return api.Errorf(http.StatusServiceUnavailable, "%s does not support %s: upgrade or remove it and retry", strings.TrimSpace(in.Id+" "+in.Build), what)
		}
	}
	return nil
}

// knowsSharedFiles reports whether an instance supports clones, S3 tiers and per-table encryption,
// which shipped with one segment format.
func knowsSharedFiles(in *pb.Instance) bool { return in.SegmentFormat >= segment.FormatStripes }

func knowsVectors(in *pb.Instance) bool { return in.SegmentFormat >= segment.FormatVectors }

func knowsAncestors(in *pb.Instance) bool { return in.CommandVersion >= state.WithAncestors }

func knowsPrivileges(in *pb.Instance) bool {
	return in.Role != pb.Role_ROLE_BROKER || in.CommandVersion >= state.WithPrivileges
}

// votersVersion returns the highest command version that all voters support, and the voters at it.
func (p *clusterService) votersVersion(st *state.State) (uint32, []string) {
	return commandLevel(p.node.Voters(), p.ID, st)
}
