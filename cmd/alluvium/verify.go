package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/cmd/alluvium/verify"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/attestation"
)

type verifyFlags struct {
	cfg                         node.Config
	opt                         verify.Options
	keys                        []string
	receipt, checkpoint, export string
}

func newVerify() *cobra.Command {
	var f verifyFlags
	cmd := &cobra.Command{
		Use: "verify [TABLE...] --deep-store URI --public-key FILE", Short: "Verify bitemporal tables or a receipt offline", Args: cobra.ArbitraryArgs,
		Long: `Verify bitemporal tables or a receipt offline.

The command needs only two things: read access to the deep store (or a copy of it), and the public
key that matches the cluster's --signing-key. It checks the commit log against every checkpoint,
and then the tags, the definitions, the rows, and the stored statistics and indexes. If you do not
name any tables, it checks all bitemporal tables. With --receipt, it checks the tables used by the
receipt's query, and recomputes and prints the result. Read the warnings: they list the erasures,
drops and redefinitions that can have changed a published figure.

Exit status:
  0  everything matches
  1  verification could not be completed
  2  a row, commit, definition, statistic, index, signature or result has been changed
  3  the public key is wrong
  4  the commit log is incomplete: it ends before the receipt's commit or before a signed commit
  5  the data that the receipt is based on has expired
  6  the data that the receipt is based on has been erased or dropped
  7  some commits are not signed`,
		RunE: func(cmd *cobra.Command, tables []string) error {
			f.opt.Tables = tables
			report, err := f.run(cmd.Context())
			if code := verifyExitCode(err); code != 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "alluvium: verification failed: %v\n", err)
				return &cli.ExitError{Code: code}
			}
			if err == nil {
				printVerifyReport(cmd.OutOrStdout(), report)
			}
			return err
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.DeepStore, "deep-store", "", "deep store or a copy of it: file:///dir or s3://bucket/prefix")
	fs.StringVar(&f.cfg.S3Endpoint, "s3-endpoint", "", "endpoint of an S3-compatible store, if not AWS")
	fs.StringSliceVar(&f.keys, "public-key", nil,
		"file with a trusted public key in PEM or DER format; if the key has been rotated, repeat this flag for each key")
	fs.StringVar(&f.receipt, "receipt", "", "file with the output of a RECEIPT statement")
	fs.StringVar(&f.checkpoint, "checkpoint", "",
		"file from heads/ that you saved after an earlier verification; the commit log must extend it, and older checkpoints are not read")
	fs.StringVar(&f.opt.Cluster, "cluster", "", "ID of the cluster to verify; needed if the deep store holds several clusters")
	fs.BoolVar(&f.opt.AllowUnsigned, "allow-unsigned", false, "accept recent commits that have not been signed yet; a busy cluster always has some")
	fs.BoolVar(&f.opt.AllowUnverifiedIndexes, "allow-unverified-indexes", false,
		"accept segments whose indexes cannot be checked, because the table's indexes have changed since the segments were built")
	fs.StringSliceVar(&f.opt.AllowForks, "allow-fork", nil,
		"ID of another cluster in the deep store that may have signed a different history, for example before a restore to an earlier time")
	fs.Int64Var(&f.opt.MemoryBytes, "memory-bytes", 0,
		"available memory, which limits the decoded size of a segment; 0 means the memory of the machine or container")
	fs.StringVar(&f.export, "export", "",
		"write the commits, the rows, the latest checkpoint and the proofs to this file, so that an independent tool can verify them")
	addEncryptionFlags(cmd, &f.cfg.Encryption)
	addAcceptClearFlag(cmd, &f.cfg.Encryption)
	return cmd
}

func (f *verifyFlags) run(ctx context.Context) (_ *verify.Report, err error) {
	switch {
	case f.cfg.DeepStore == "" || len(f.keys) == 0:
		return nil, errors.New("--deep-store and --public-key are required")
	case f.receipt != "" && len(f.opt.Tables) > 0:
		return nil, errors.New("specify either table names or --receipt, not both")
	}
	f.opt.Keys = attestation.PublicKeys{}
	for _, path := range f.keys {
		data, err := os.ReadFile(path)
		if err == nil {
			err = f.opt.Keys.Add(data)
		}
		if err != nil {
			return nil, fmt.Errorf("could not load --public-key %s: %w", path, err)
		}
	}
	if f.receipt != "" {
		if f.opt.Receipt, err = os.ReadFile(f.receipt); err != nil {
			return nil, fmt.Errorf("--receipt: %w", err)
		}
	}
	if f.checkpoint != "" {
		if f.opt.Checkpoint, err = os.ReadFile(f.checkpoint); err != nil {
			return nil, fmt.Errorf("--checkpoint: %w", err)
		}
	}
	if f.export != "" {
		var out *os.File
		if out, err = os.Create(f.export); err != nil {
			return nil, fmt.Errorf("--export: %w", err)
		}
		defer func() { err = errors.Join(err, out.Close()) }()
		f.opt.Export = out
	}
	store, keys, closeStore, err := node.OpenDeepStore(ctx, f.cfg)
	if err != nil {
		return nil, err
	}
	defer closeStore()
	f.opt.Store, f.opt.Keyring = store, keys
	return verify.Run(ctx, f.opt)
}

// verifyExitCode returns the documented exit status for a verification failure, such as a bad
// signature. It returns 0 for any other error.
func verifyExitCode(err error) int {
	var forgery *verify.ForgeryError
	switch {
	case errors.As(err, &forgery), errors.Is(err, attestation.ErrBadSignature), errors.Is(err, verify.ErrResultMismatch):
		return 2
	case errors.Is(err, attestation.ErrWrongKey):
		return 3
	case errors.Is(err, verify.ErrTruncated):
		return 4
	case errors.Is(err, verify.ErrExpired):
		return 5
	case errors.Is(err, verify.ErrErased):
		return 6
	case errors.Is(err, verify.ErrUnsigned):
		return 7
	}
	return 0
}

func printVerifyReport(out io.Writer, r *verify.Report) {
	if r.Checked == r.Commits {
		fmt.Fprintf(out, "Cluster %s: the log of %s is intact.\n", r.Cluster, cli.CountOf(r.Commits, "commit"))
	} else {
		fmt.Fprintf(out, "Cluster %s: the commits that the receipt depends on are intact (%d of %d).\n", r.Cluster, r.Checked, r.Commits)
	}
	if c := r.Checkpoint; c != nil {
		fmt.Fprintf(out, "Commit %d was signed at %s with root %s in %s.\n", c.Commit, c.SignedAt.Format(time.RFC3339),
			base64.StdEncoding.EncodeToString(c.Root), printable(attestation.CheckpointKey(c.Cluster, c.Commit)))
	}
	if r.Signed < r.Commits {
		fmt.Fprintf(out, "WARNING: commits %d to %d are not signed.\n", r.Signed+1, r.Commits)
	}
	for _, t := range r.Tables {
		fmt.Fprintf(out, "%s: %s verified, %s expired or erased\n", printable(t.Name), cli.CountOf(t.Verified, "row"), cli.CountOf(t.Removed, "row"))
		if t.Uncovered > 0 {
			fmt.Fprintf(out, "  WARNING: could not verify %s because no digest was recorded.\n", cli.CountOf(t.Uncovered, "row"))
		}
	}
	if r.Receipt != nil {
		printReceipt(out, r)
	}
	for _, w := range r.Warnings {
		fmt.Fprintf(out, "WARNING: %s.\n", printable(w))
	}
}

func printReceipt(out io.Writer, r *verify.Report) {
	x := r.Receipt
	fmt.Fprintf(out, "The receipt issued at %s is valid. Its result was recomputed as of commit %d (%s).\n",
		x.IssuedAt.Format(time.RFC3339), x.Snapshot, r.SnapshotTime.Format(time.RFC3339))
	fmt.Fprintln(out, "Statement:")
	for line := range strings.Lines(x.Statement) {
		fmt.Fprintf(out, "  %s\n", printable(strings.TrimRight(line, "\r\n")))
	}
	fmt.Fprintln(out, "Settings:")
	for _, name := range slices.Sorted(maps.Keys(x.Settings)) {
		fmt.Fprintf(out, "  %s = %q\n", printable(name), x.Settings[name])
	}
	for _, t := range r.Tags {
		fmt.Fprintf(out, "Tag %q reads commit %d", t.Name, t.Commit)
		if t.Valid != "" {
			fmt.Fprintf(out, " at valid time %s", printable(t.Valid))
		}
		fmt.Fprintf(out, ". Commit %d (%s) created the tag.\n", t.CreatedBy, t.CreatedAt.Format(time.RFC3339))
	}
	fmt.Fprintf(out, "Result (%s):\n", cli.CountOf(len(r.Result.Rows), "row"))
	var header []*string
	for _, c := range r.Result.Columns {
		header = append(header, &c.Name)
	}
	printResultRow(out, header)
	for _, row := range r.Result.Rows {
		printResultRow(out, row)
	}
}

func printResultRow(out io.Writer, row []*string) {
	cells := make([]string, len(row))
	for i, v := range row {
		switch {
		case v == nil:
			cells[i] = "NULL"
		case *v == "NULL" || strings.Contains(*v, "|"):
			cells[i] = strconv.Quote(*v)
		default:
			cells[i] = printable(*v)
		}
	}
	fmt.Fprintf(out, "  %s\n", strings.Join(cells, " | "))
}

// printable quotes text that has control characters. The audited party chooses the text, and could
// otherwise hide a warning with a terminal escape sequence.
func printable(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return r != '\t' && !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}
