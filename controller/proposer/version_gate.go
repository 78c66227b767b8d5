package proposer

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/segment"
)

// stampVersion sets a command's version. It returns a retryable rejection if a voter does not support the
// command and would halt on it.
func (p *Proposer) stampVersion(cmd *pb.Command) *pb.ApplyResponse {
	if err := p.Node.Halted(); err != nil {
		return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: err.Error()}
	}
	level, behind := commandLevel(p.Node.Voters(), p.ID, p.State())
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

// VersionRegistered reports whether the cluster state has this controller's command version. Until
// it has, the other controllers reject the commands that they cannot assume this one to know.
func (p *Proposer) VersionRegistered() bool {
	return p.State().Instance(p.ID).GetCommandVersion() == state.CommandVersion
}

// hasUnregisteredVoter reports whether another voter is missing from the local state.
func (p *Proposer) hasUnregisteredVoter() bool {
	st := p.State()
	for id := range p.Node.Voters() {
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

// RequireSupport returns a 503 error unless knows is true for every broker, server and minion. Offline
// instances count, because they would return with the same version; instances that never started do
// not. Controllers are covered by command versions.
func (p *Proposer) RequireSupport(what string, knows func(*pb.Instance) bool) error {
	for in := range p.State().Instances() {
		if !in.Removed && in.Role != pb.Role_ROLE_CONTROLLER && !lookup.NeverStarted(in) && !knows(in) {
			return api.Errorf(http.StatusServiceUnavailable, "%s does not support %s: upgrade or remove it and retry", strings.TrimSpace(in.Id+" "+in.Build), what)
		}
	}
	return nil
}

// SupportsSharedFiles reports whether an instance supports clones, S3 tiers and per-table encryption,
// which shipped with one segment format.
func SupportsSharedFiles(in *pb.Instance) bool { return in.SegmentFormat >= segment.FormatStripes }

// VotersVersion returns the highest command version that all voters support, and the voters at it.
func (p *Proposer) VotersVersion(st *state.State) (uint32, []string) {
	return commandLevel(p.Node.Voters(), p.ID, st)
}

// RequireErasure returns a 503 error unless all instances support state.WithErasure.
func (p *Proposer) RequireErasure(what string) error {
	if level, behind := p.VotersVersion(p.State()); level < state.WithErasure {
		return api.Errorf(http.StatusServiceUnavailable, "some controllers do not support %s: upgrade %s and retry", what, strings.Join(behind, ", "))
	}
	return p.RequireSupport(what, func(in *pb.Instance) bool { return in.CommandVersion >= state.WithErasure })
}
