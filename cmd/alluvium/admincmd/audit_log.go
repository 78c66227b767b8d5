package admincmd

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/security/audit"
)

func newAudit() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "audit", Short: "Verify and export the audit log"}
	cli.AddClientFlags(cmd, c)
	cmd.AddCommand(auditVerify(c), auditExport(c))
	return cmd
}

func auditExport(c *rest.Client) *cobra.Command {
	var from uint64
	cmd := &cobra.Command{
		Use: "export", Short: "Export the audit log as JSON Lines", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			out := bufio.NewWriter(cmd.OutOrStdout())
			err := readAuditLog(cmd, c, from, &audit.Verifier{}, func(_ *audit.Line, text []byte) { out.Write(text) }) // Flush returns any write error
			return cmp.Or(err, out.Flush())
		},
	}
	cmd.Flags().Uint64Var(&from, "from", 0, "sequence number of the first entry to export (default: the oldest retained entry)")
	return cmd
}

// readAuditLog downloads and verifies the audit log entries, starting at sequence number from and
// ending at the latest entry, and calls f for each.
func readAuditLog(cmd *cobra.Command, c *rest.Client, from uint64, v *audit.Verifier, f func(l *audit.Line, text []byte)) error {
	var head struct {
		Last uint64
		Hash string
	}
	if err := c.Do(cmd.Context(), "GET", "/v1/audit", nil, &head); err != nil {
		return err
	}
	for from = max(from, 1); from <= head.Last; from = v.Last.Seq + 1 {
		var page bytes.Buffer
		if err := c.Download(cmd.Context(), "GET", fmt.Sprint("/v1/audit/entries?from=", from), &page); err != nil {
			return err
		}
		if page.Len() == 0 {
			return fmt.Errorf("%w: entries %d to %d are missing", audit.ErrBroken, from, head.Last)
		}
		for text := range bytes.Lines(page.Bytes()) {
			l, err := v.Add(text)
			if err != nil {
				return err
			}
			if l.Seq == head.Last && l.Hash != head.Hash {
				return fmt.Errorf("%w: the hash of entry %d differs from the hash that the controllers report", audit.ErrBroken, l.Seq)
			}
			f(l, text)
		}
	}
	return nil
}

// findings collects facts about the audit log entries while their hash chain is being verified.
type findings struct {
	expect        string // a hash chain link that the log must contain, or ""
	foundExpected bool
	from          string // sequence number and hash of the entry before the first one read
	prefixExpired bool   // the log records that retention deleted all earlier entries
	dropped       int64
}

func (fs *findings) add(l *audit.Line, _ []byte) {
	if fs.from == "" {
		fs.from = audit.Link{Seq: l.Seq - 1, Hash: l.Prev}.String()
	}
	fs.foundExpected = fs.foundExpected || fs.expect == fs.from || fs.expect == audit.Link{Seq: l.Seq, Hash: l.Hash}.String()
	switch {
	case l.Kind != audit.AuditLog:
	case l.Action == "retention":
		fs.prefixExpired = fs.prefixExpired || strings.Contains(l.Detail, " "+fs.from+" ")
	case l.Action == "dropped":
		fs.dropped += l.Count
	}
}

func auditVerify(c *rest.Client) *cobra.Command {
	fs := &findings{}
	cmd := &cobra.Command{
		Use: "verify [FILE…]", Short: "Verify that the audit log has not been tampered with",
		Long: `Recompute the hash chain of the cluster's audit log, or of exported log files. Use - to read from
standard input.

The command prints the last link of the chain. Store the link where the cluster's administrators
cannot change it. Later, pass the link to --expect to prove that the log was not rewritten.`,
		RunE: func(cmd *cobra.Command, files []string) error {
			v := &audit.Verifier{}
			if err := verifyAuditLog(cmd, c, files, v, fs); err != nil {
				return err
			}
			if fs.expect != "" && !fs.foundExpected {
				return fmt.Errorf("%w: entries %d to %d do not include the entry specified with --expect (%s)",
					audit.ErrBroken, v.First.Seq, v.Last.Seq, fs.expect)
			}
			fs.print(cmd.OutOrStdout(), v)
			return nil
		},
	}
	cmd.Flags().StringVar(&fs.expect, "expect", "",
		"require the log to contain this link of the hash chain; use the NUMBER:HASH value that an earlier run printed")
	return cmd
}

func verifyAuditLog(cmd *cobra.Command, c *rest.Client, files []string, v *audit.Verifier, fs *findings) error {
	for _, name := range files {
		if err := verifyFile(cmd.InOrStdin(), name, v, fs); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if len(files) > 0 {
		return nil
	}
	if err := readAuditLog(cmd, c, 0, v, fs.add); err != nil {
		return err
	}
	if v.First.Seq > 1 && !fs.prefixExpired {
		return fmt.Errorf("%w: the entries before entry %d are missing, and their deletion was not recorded", audit.ErrBroken, v.First.Seq)
	}
	return nil
}

// maxAuditLineBytes is the line length limit for reading an audit log. It exceeds the size of any
// entry.
const maxAuditLineBytes = 4 << 20

func verifyFile(in io.Reader, name string, v *audit.Verifier, fs *findings) error {
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxAuditLineBytes)
	for lines.Scan() {
		again := v.Duplicates
		l, err := v.Add(lines.Bytes())
		if err != nil {
			return err
		}
		if v.Duplicates == again {
			fs.add(l, nil)
		}
	}
	return lines.Err()
}

func (fs *findings) print(out io.Writer, v *audit.Verifier) {
	if v.Last.Seq == 0 {
		fmt.Fprintln(out, "The audit log is empty.")
		return
	}
	fmt.Fprintf(out, "Entries %d to %d are intact.\n", v.First.Seq, v.Last.Seq)
	if v.Duplicates > 0 {
		fmt.Fprintf(out, "Ignored %d identical duplicate %s.\n", v.Duplicates, plural.Form(v.Duplicates, "entry", "entries"))
	}
	if fs.dropped > 0 {
		fmt.Fprintf(out, "The log reports %s dropped for lack of space.\n", plural.Count(fs.dropped, "event"))
	}
	fmt.Fprintf(out, "Last link: %s\n", v.Last)
}
