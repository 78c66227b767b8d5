package ingestapi

import (
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/ledger"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) v1Audit(_ *http.Request, tab *pb.Table) (any, error) {
	if tab.Type == string(schema.Offline) {
		return nil, apierr.Invalid("table %q has no stream offsets to verify", tab.Name)
	}
	st := h.Cluster.State()
	var gaps []*pb.Gap
	for g := range st.Gaps() {
		if g.TableId == tab.Id {
			gaps = append(gaps, g)
		}
	}
	segs := slices.DeleteFunc(slices.Collect(st.TableSegments(tab.Id)), func(s *pb.Segment) bool {
		return !clusterstate.Visible(s) || !clusterstate.CoversOffsetRange(tab.Type, s)
	})
	parts := ledger.Check(segs, gaps)
	for i := range parts {
		if stop := st.Partition(tab.Id, parts[i].Partition).GetStop(); stop != nil {
			parts[i].Problems = append(parts[i].Problems, ledger.StoppedProblem+stop.Reason)
		}
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	return ledger.AuditDoc{
		Table:      tab.Name,
		Partitions: append([]ledger.Partition{}, parts...),
		HidesRows:  def.Model().Versioned() || st.Counterpart(tab) != nil,
	}, nil
}

type gapInfo struct {
	Table     string `json:"table"`
	Partition uint32 `json:"partition"`
	From      string `json:"from"`
	To        string `json:"to"`
	Missing   int64  `json:"missing"`
	Time      int64  `json:"timeMillis"`
	Reason    string `json:"reason"`
}

type gapList struct {
	Gaps []gapInfo `json:"gaps"`
}

func (h *Handlers) v1Gaps(*http.Request) (any, error) {
	st := h.Cluster.State()
	out := []gapInfo{}
	for g := range st.Gaps() {
		out = append(out, gapInfo{st.Table(g.TableId).GetName(), g.Partition, g.FromText, g.ToText, g.Missing, g.TimeMicros / 1000, clusterstate.GapReason(g)})
	}
	return gapList{out}, nil
}
