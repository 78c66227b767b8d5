package admincmd

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/retry"
)

func tablePause(c *rest.Client) *cobra.Command {
	var comment string
	cmd := &cobra.Command{
		Use: "pause TABLE", Short: "Pause ingestion and seal the consuming segments", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := postConsumption(cmd, c, args[0], "pauseConsumption", url.Values{"comment": {comment}}); err != nil {
				return err
			}
			return waitUntilPaused(cmd, c, args[0])
		},
	}
	cmd.Flags().StringVar(&comment, "comment", "", "reason for pausing, shown in the table's status")
	return cmd
}

// pauseTimeout bounds waitUntilPaused, because a partition whose stream is unavailable may be unable
// to end its segment.
const pauseTimeout = 30 * time.Second

// waitUntilPaused polls the pause status of a table until no live server reads its stream.
func waitUntilPaused(cmd *cobra.Command, c *rest.Client, table string) error {
	for deadline := time.Now().Add(pauseTimeout); ; {
		var status struct{ ConsumingSegments []string }
		err := cli.DoWithRetry(cmd, c, "GET", "/tables/"+url.PathEscape(table)+"/pauseStatus", &status)
		if err != nil || len(status.ConsumingSegments) == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the pause was recorded, but these segments are still consuming after %v: %s",
				pauseTimeout, strings.Join(status.ConsumingSegments, ", "))
		}
		if err := retry.Wait(cmd.Context(), 100*time.Millisecond); err != nil {
			return err
		}
	}
}

func tableResume(c *rest.Client) *cobra.Command {
	var from string
	var force bool
	cmd := &cobra.Command{
		Use: "resume TABLE", Short: "Resume paused or stopped ingestion", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if from != "" && !strings.EqualFold(from, "lastConsumed") {
				if err := cli.Confirm(cmd, "skip or replay stream records of table "+args[0]); err != nil {
					return err
				}
			}
			return postConsumption(cmd, c, args[0], "resumeConsumption", url.Values{"consumeFrom": {from}, "force": {strconv.FormatBool(force)}})
		},
	}
	cmd.Flags().StringVar(&from, "from", "lastConsumed", "where to resume: lastConsumed, smallest, largest, a timestamp or offset:<position>")
	cmd.Flags().BoolVar(&force, "force", false, "also resume a table that was paused because of added partitions, duplicate keys or missing values")
	cli.AddYesFlag(cmd)
	return cmd
}

func postConsumption(cmd *cobra.Command, c *rest.Client, table, call string, q url.Values) error {
	var res struct{ Description string }
	if err := c.Do(cmd.Context(), "POST", "/tables/"+url.PathEscape(table)+"/"+call+"?"+q.Encode(), nil, &res); err != nil {
		return err
	}
	fmt.Fprintln(cmd.OutOrStdout(), res.Description)
	return nil
}

func tableSeek(c *rest.Client) *cobra.Command {
	var partitions []uint
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "seek TABLE POSITION",
		Short: "Skip ahead in a table's stream, or replay it from an earlier position",
		Long: `Change the position from which a table reads its stream. POSITION is smallest, largest, a timestamp
or offset:<position>.

Seeking forward skips records, and the skipped range is saved as an ingestion gap. Seeking backward
replays records. When the replay has caught up, the new rows replace the old rows atomically.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := c.SeekTable(cmd.Context(), args[0], args[1], partitions, dryRun)
			if err != nil {
				return err
			}
			return printSeekResult(&res, cmd)
		},
	}
	cmd.Flags().UintSliceVar(&partitions, "partitions", nil, "partitions in which to seek (default: all)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the effect without changing any offsets")
	return cli.WithOutput(cli.Destructive("skip or replay stream records of table $1", cmd))
}

func printSeekResult(m *rest.MovePlan, cmd *cobra.Command) error {
	l := cli.NewListing("partition", "from", "to", "action", "records", "rows_replaced", "segments")
	var notes []string
	for _, p := range m.Moves {
		var records any // nil if unknown
		if p.Records >= 0 {
			records = p.Records
		}
		l.Add(p.Name, p.From, p.To, p.Action, records, p.Rows, len(p.Segments))
		for _, text := range []string{p.Problem, p.Note} {
			if text != "" {
				notes = append(notes, "partition "+p.Name+": "+text)
			}
		}
	}
	if err := l.Print(cmd); err != nil {
		return err
	}
	if len(notes) > 0 {
		fmt.Fprintln(cli.NoteWriter(cmd), strings.Join(notes, "\n"))
	}
	if m.Load > 0 {
		fmt.Fprintf(cli.NoteWriter(cmd), "load %d will replace %s when the replay has caught up\n", m.Load, cli.CountOf(m.Rows, "row"))
	}
	return nil
}
