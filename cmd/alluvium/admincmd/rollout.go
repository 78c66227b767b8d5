package admincmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// blockingPartition is a rollingUpdate.partition above every pod ordinal, which keeps a StatefulSet
// from updating any pod. The chart in deploy/helm sets the same value.
const blockingPartition = 10000

// NewRollout returns the `rollout` command.
func NewRollout() *cobra.Command {
	k := &kubeClient{}
	var period time.Duration
	cmd := &cobra.Command{
		Use:   "rollout STATEFULSET…",
		Short: "Helm hook: upgrade StatefulSets one at a time",
		Long: `Upgrade StatefulSets one at a time, in the order given.

Helm updates all StatefulSets at once, but controllers must be upgraded before servers, and servers
before brokers. The chart therefore blocks each rolling update by setting the StatefulSet's
rollingUpdate.partition field. For each StatefulSet, this command lifts the block, waits until all
pods are updated and available, and restores the block.

If a pod does not become ready, the remaining StatefulSets are not upgraded. The command is safe
to run again.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := rollOut(cmd.Context(), k, name, period, cmd.OutOrStdout()); err != nil {
					return fmt.Errorf("could not roll out StatefulSet %s: %w", name, err)
				}
			}
			return nil
		},
	}
	addKubernetesFlags(cmd, k)
	cmd.Flags().DurationVar(&period, "period", 2*time.Second, "interval between status checks")
	return cmd
}

func rollOut(ctx context.Context, k *kubeClient, name string, period time.Duration, out io.Writer) error {
	set, err := k.setPartition(ctx, name, 0)
	for said := ""; err == nil && !set.rolledOut(); set, err = k.statefulSet(ctx, name) {
		if p := set.Spec.UpdateStrategy.RollingUpdate.Partition; p != 0 {
			return fmt.Errorf("rollingUpdate.partition was changed to %d during the rollout; another upgrade may be running", p)
		}
		now := fmt.Sprintf("%s: %s, %d updated, %d available",
			name, plural.Count(set.Spec.Replicas, "pod"), set.Status.UpdatedReplicas, set.Status.AvailableReplicas)
		if now != said {
			fmt.Fprintln(out, now)
			said = now
		}
		if err := retry.Wait(ctx, period); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s: done\n", name)
	_, err = k.setPartition(ctx, name, blockingPartition)
	return err
}

// setPartition allows the pods whose ordinal is at least from to be updated.
func (k *kubeClient) setPartition(ctx context.Context, name string, from int) (set statefulSet, err error) {
	err = k.call(ctx, "PATCH", name, fmt.Sprintf(`{"spec":{"updateStrategy":{"rollingUpdate":{"partition":%d}}}}`, from), &set)
	return set, err
}

// rolledOut reports whether all pods are updated and available. CurrentRevision must also have
// caught up with UpdateRevision, because once rollingUpdate.partition blocks updates again,
// Kubernetes recreates pods from CurrentRevision.
func (s *statefulSet) rolledOut() bool {
	st := s.Status
	return st.ObservedGeneration >= s.Metadata.Generation && st.CurrentRevision == st.UpdateRevision &&
		st.UpdatedReplicas >= s.Spec.Replicas && st.AvailableReplicas >= s.Spec.Replicas
}
