package placement

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/proposer/proposertest"
	"github.com/alluviumdb/alluvium/controller/state"
)

// The state keeps a limited number of finished jobs. A tenant rebalance must not repeat the tables whose jobs are gone.
func TestTenantRebalanceOutlivesJobHistory(t *testing.T) {
	cluster := proposertest.New(t)
	mgr := &Manager{Cluster: cluster, Jobs: &jobs.Runner{Cluster: cluster, Log: slog.New(slog.DiscardHandler)}}
	params := TenantParams{AtOnce: 1}
	for _, name := range []string{"a", "b", "c"} {
		proposertest.Apply(t, cluster, &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: &pb.Table{
			Name: name, Type: "OFFLINE", ConfigJson: fmt.Appendf(nil, `{"tableName":%q,"tableType":"OFFLINE"}`, name),
			Schema: clusterstate.MustParseSchema(fmt.Appendf(nil, `{"schemaName":%q,"dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`, name)),
		}}}})
		params.Tables = append(params.Tables, cluster.State().TableByName(name).Id)
	}
	raw, err := json.Marshal(params)
	if err != nil {
		t.Fatal(err)
	}
	job, err := mgr.Jobs.Begin(t.Context(), &pb.Job{Kind: balance.KindTenant, Parameters: raw, Total: 3})
	if err != nil {
		t.Fatal(err)
	}
	begun := 0
	for range 20 {
		if !state.JobOpen(job) {
			break
		}
		if err := mgr.Jobs.Step(t.Context(), cluster.State(), job, mgr.TenantStep); err != nil {
			t.Fatal(err)
		}
		for part := range cluster.State().Jobs() {
			switch {
			case part.Parent == 0:
				job = part
			case state.JobOpen(part):
				begun++
				end := &pb.AdvanceJob{Id: part.Id, ExpectedVersion: part.Version, Status: pb.JobStatus_JOB_DONE}
				if part.TableId == params.Tables[0] {
					end.Status, end.Error = pb.JobStatus_JOB_FAILED, "no room"
				}
				proposertest.Apply(t, cluster, &pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: end}})
			case part.Status == pb.JobStatus_JOB_DONE:
				proposertest.Apply(t, cluster, &pb.Command{Body: &pb.Command_DeleteJobs{DeleteJobs: &pb.DeleteJobs{Jobs: []uint64{part.Number}}}})
			}
		}
	}
	if begun != 3 || job.Status != pb.JobStatus_JOB_FAILED || job.Error != "a_OFFLINE: no room" {
		t.Errorf("after %d rebalances, the job is %s: %q", begun, job.Status, job.Error)
	}
}
