package loadcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/cmd/alluvium/sqlcmd"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/server/load"
	"github.com/alluviumdb/alluvium/server/transform"
)

// loadTemporal loads the inputs into a temporal table with COPY, as a single commit. It skips files that
// are already loaded, because committing them again would revert later corrections.
func (in *ingestion) loadTemporal(ctx context.Context) error {
	switch {
	case in.req.Mode != "append":
		return fmt.Errorf("table %q is temporal: --replace does not apply, because new rows supersede earlier versions", in.opt.table)
	case in.opt.rowsPerSegment > 0 || in.opt.workers > 0:
		return fmt.Errorf("table %q is temporal: --rows-per-segment and --workers do not apply, because the servers build its segments", in.opt.table)
	}
	start := time.Now()
	done, err := in.skipLoadedFiles(ctx)
	if rest.HasStatus(err, http.StatusForbidden) {
		return fmt.Errorf("could not check which files are already loaded: %w; to load them all, use --again or --key", err)
	} else if done || err != nil {
		return err
	}
	token := in.opt.key
	if token == "" {
		// Concurrent runs with the same files get the same token. All tables share one namespace of tokens, so include the table ID.
		token = fmt.Sprintf("%s-%d", in.idempotencyKey(slices.Sorted(slices.Values(in.req.Files))), in.table.ID)
	}
	address, err := in.sqlAddress()
	if err != nil {
		return err
	}
	conn, err := pgconn.Connect(ctx, address)
	if err != nil {
		return fmt.Errorf("%w; pass the broker's PostgreSQL address with --sql", err)
	}
	defer conn.Close(context.WithoutCancel(ctx))
	earlier, err := commitOf(ctx, conn, in.table.Name, token)
	if err != nil || earlier > 0 && in.opt.key == "" {
		if err == nil {
			fmt.Fprintf(in.out, "nothing to do: commit %d already contains these files; use --again to commit them again\n", earlier)
		}
		return err
	}
	n, err := in.copyRows(ctx, conn)
	if err = cmp.Or(err, in.rejected.Check(n)); err != nil {
		return fmt.Errorf("%w; nothing was committed", err)
	}
	if n == 0 {
		fmt.Fprintln(in.out, "nothing to commit: the files contain no rows")
		return nil
	}
	if err := in.commitFiles(ctx, conn, token, earlier > 0); err != nil {
		return err
	}
	if earlier == 0 && in.logged.Count > 0 {
		if err := in.c.LogRejected(ctx, in.apiName(), in.logged); err != nil { // the rows are committed, so the command must not fail
			fmt.Fprintf(in.out, "warning: could not add the skipped rows to system.ingestion_errors: %v\n", err)
		}
	}
	commit, err := commitOf(ctx, conn, in.table.Name, token)
	if err != nil {
		return err
	}
	seconds := max(time.Since(start).Seconds(), 1e-3)
	fmt.Fprintf(in.out, "committed %s as commit %d, %.1f s, %s rows/s\n", cli.CountOf(n, "row"), commit, seconds, cli.FormatCount(int64(float64(n)/seconds)))
	return nil
}

// commitFiles commits the transaction of conn. It first opens a load that lists the files, unless the commit repeats
// an earlier one or the rows came from standard input. The commit names the load, so both take effect together.
func (in *ingestion) commitFiles(ctx context.Context, conn *pgconn.PgConn, token string, repeats bool) (err error) {
	if !repeats && !in.opt.fromStdin {
		in.req.Key = token
		slices.Sort(in.req.Files) // concurrent runs with the same files share the load
		in.load, err = in.c.Begin(ctx, in.apiName(), in.req)
		if rest.HasStatus(err, http.StatusForbidden) && in.req.AllowReload {
			fmt.Fprintf(in.out, "warning: later runs will not know that these files are loaded: %v\n", err)
		} else if err != nil {
			return fmt.Errorf("%w; nothing was committed", err)
		}
	}
	message := cmp.Or(in.opt.message, inputNames(in.inputs))
	commit := fmt.Sprintf("SET LOCAL commit_load = '%d'; COMMIT MESSAGE %s TOKEN %s", in.load.ID, sqlquote.Literal(message), sqlquote.Literal(token))
	err = conn.Exec(ctx, commit).Close()
	// After any other error the commit may still arrive, so the load must stay open.
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok && !strings.HasPrefix(refused.Code, "08") && refused.Code != "40003" && in.load.Status == "OPEN" {
		_ = in.c.Abort(ctx, in.apiName(), in.load.ID, err) // otherwise the load expires
	}
	return err
}

// withoutGenerated returns t with only the columns that COPY accepts. The broker computes the others,
// and checks the constraints, which may refer to them.
func withoutGenerated(t *schema.Table) *schema.Table {
	out, s := *t.Visible(), *t.Visible().Schema
	s.Fields = slices.DeleteFunc(slices.Clone(s.Fields), func(f schema.Field) bool { return f.Identity == schema.GeneratedStored })
	out.Schema, s.Checks = &s, nil
	return &out
}

// commitOf returns the number of the commit to table with the given idempotency token, or 0 if there is
// none. Tokens are not scoped to a table, so the query ignores a commit that used the token elsewhere.
func commitOf(ctx context.Context, conn *pgconn.PgConn, table, token string) (int64, error) {
	const query = "SELECT coalesce(max(commit), 0) FROM system.commits WHERE token = $1 AND $2 = ANY (tables)"
	result := conn.ExecParams(ctx, query, [][]byte{[]byte(token), []byte(table)}, nil, nil, nil).Read()
	if result.Err != nil {
		return 0, result.Err
	}
	return strconv.ParseInt(string(result.Rows[0][0]), 10, 64)
}

// sqlAddress returns the connection string of a broker. It uses --sql if set, and otherwise assumes
// a broker on the controller's host.
func (in *ingestion) sqlAddress() (string, error) {
	if in.opt.sql != "" && !sqlcmd.IsHostPort(in.opt.sql) {
		return in.opt.sql, nil
	}
	u, err := url.Parse(in.c.Addresses[0])
	if err != nil {
		return "", err
	}
	user, password, creds := in.c.Login()
	return sqlcmd.BrokerDSN(in.opt.sql, u.Hostname(), user, password, creds)
}

// copyRows begins a transaction and copies the rows of all inputs. The caller commits.
func (in *ingestion) copyRows(ctx context.Context, conn *pgconn.PgConn) (int64, error) {
	if err := conn.Exec(ctx, "BEGIN").Close(); err != nil {
		return 0, err
	}
	var cols []string
	for _, f := range withoutGenerated(in.table).Schema.Fields {
		cols = append(cols, sqlquote.Ident(f.Name))
	}
	rows, w := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := in.writeRows(ctx, w)
		w.CloseWithError(err)
		done <- err
	}()
	to := sqlquote.Ident(schema.PublicSchema) + "." + sqlquote.Ident(in.table.Name)
	if space, name := schema.SplitSchema(in.table.Name); space != "" {
		to = sqlquote.Ident(space) + "." + sqlquote.Ident(name)
	}
	tag, err := conn.CopyFrom(ctx, rows, "COPY "+to+" ("+strings.Join(cols, ", ")+") FROM STDIN")
	rows.CloseWithError(err) // unblocks the writer
	if e := <-done; e != nil && !errors.Is(e, io.ErrClosedPipe) && !errors.Is(e, err) {
		err = e // the input error is the root cause
	}
	return tag.RowsAffected(), err
}

// writeRows writes the rows of all inputs in the text format of COPY.
func (in *ingestion) writeRows(ctx context.Context, w io.Writer) error {
	out := bufio.NewWriterSize(w, 1<<20)
	format := &fn.Context{Context: ctx}
	opt, late := in.file, lateColumns{known: in.unused}
	opt.Unused = late.add
	defer func() { in.unused = append(in.unused, late.found...) }()
	for _, input := range in.inputs {
		opt.Rejected = func(e *file.Error) { in.reject(input, e) }
		r, err := transform.OpenFile(ctx, input, withoutGenerated(in.table), opt)
		if err != nil {
			return err
		}
		err = writeCopy(ctx, out, r, format)
		r.Close()
		if err != nil {
			return err
		}
	}
	return out.Flush()
}

// reject records a row that the load skips.
func (in *ingestion) reject(input file.Input, e *file.Error) {
	in.rejected.Add(e)
	if in.logged.Count++; len(in.logged.First) < rest.MaxRejectedRows {
		entry := load.LogEntry(input, e)
		in.logged.First = append(in.logged.First, rest.RejectedRow{Offset: entry.Offset, TimeMicros: entry.Time, Reason: entry.Reason})
	}
}

var copyEscapes = strings.NewReplacer(`\`, `\\`, "\t", `\t`, "\n", `\n`, "\r", `\r`)

func writeCopy(ctx context.Context, out *bufio.Writer, r file.Reader, format *fn.Context) error {
	for {
		b, err := r.Next(ctx)
		if err == io.EOF { //nolint:errorlint // a wrapped io.EOF means truncated input
			return nil
		}
		if err != nil {
			return err
		}
		for i := range b.N {
			for c, v := range b.Cols {
				if c > 0 {
					out.WriteByte('\t')
				}
				if x := v.Value(i); x.Null {
					out.WriteString(`\N`)
				} else if _, err := copyEscapes.WriteString(out, textio.FormatValue(format, x)); err != nil {
					return err
				}
			}
			if err := out.WriteByte('\n'); err != nil {
				return err
			}
		}
	}
}
