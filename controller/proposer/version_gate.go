package proposer

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
)

// stampVersion sets the version that a command requires, and returns the name of the feature that
// requires it. It returns a retryable rejection if this controller has halted or would halt on the
// command.
func (p *Proposer) stampVersion(cmd *pb.Command) (feature string, rejection *pb.ApplyResponse) {
	if err := p.Node.Halted(); err != nil {
		return "", &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: err.Error()}
	}
	feature = cmdversion.Stamp(cmd)
	if cmdversion.Check(0, cmd) != nil {
		return "", upgradeRequired(feature, []string{p.ID})
	}
	if cmd.Version > 1 {
		cmd.Release = p.Version
	}
	return feature, nil
}

// checkVersion runs on the leader. It rejects a command that some node does not support, and the
// registration of a node that does not support a feature that the cluster already uses.
func (p *Proposer) checkVersion(cmd *pb.Command) *pb.ApplyResponse {
	feature, rejection := p.stampVersion(cmd)
	if rejection != nil {
		return rejection
	}
	st := p.State()
	if in := cmd.GetPutInstance().GetInstance(); lacksVersion(in, st.CommandVersion()) {
		return &pb.ApplyResponse{Code: http.StatusConflict, Error: fmt.Sprintf(
			"%s runs release %s, which does not support features that this cluster already uses (command version %d): upgrade it",
			in.Id, in.Build, st.CommandVersion())}
	}
	if cmd.Version > st.CommandVersion() {
		if behind := p.nodesWithout(cmd.Version); len(behind) > 0 {
			return upgradeRequired(feature, behind)
		}
	}
	return nil
}

// nodesWithout returns the sorted IDs of the nodes that are not known to support a command version.
func (p *Proposer) nodesWithout(version uint32) (ids []string) {
	st := p.State()
	for in := range st.Instances() {
		if lacksVersion(in, version) {
			ids = append(ids, in.Id)
		}
	}
	for id := range p.Node.Voters() {
		if st.Instance(id) == nil { // the voter has not registered its version yet
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// lacksVersion reports whether in, which may be nil, does not support a command version. An
// instance that an operator has registered reports no version until it starts, and is checked then.
func lacksVersion(in *pb.Instance, version uint32) bool {
	return in.GetCommandVersion() != 0 && in.CommandVersion < version
}

func upgradeRequired(feature string, nodes []string) *pb.ApplyResponse {
	return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: fmt.Sprintf(
		"%s cannot be used until every node supports it: upgrade %s and retry", feature, strings.Join(nodes, ", "))}
}

// VersionRegistered reports whether the cluster state records which command version this controller
// supports. Until it does, the other controllers reject any command that this controller might not
// understand.
func (p *Proposer) VersionRegistered() bool {
	return p.State().Instance(p.ID).GetCommandVersion() == cmdversion.Newest
}
