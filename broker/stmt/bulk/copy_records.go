package bulk

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/segment"
)

// RecordDecoder converts a request body to rows, using the decoders and transforms of stream
// ingestion. It is injected because the broker does not import the server's packages. The
// implementation, pushed.Decode, documents the arguments.
type RecordDecoder func(ctx context.Context, memory *resource.Account, t *schema.Table, input *schema.Schema, probed []int, format string, body []byte,
	accept func(rows *column.Batch, nulls []*column.Vector, lines []int32, record func(line int32) []byte) error,
	reject func(line int32, reason string, record []byte)) (ignored []string, err error)

// Records is the input of CopyIn.LoadRecords.
type Records struct {
	Decode RecordDecoder
	Format string
	Body   []byte
	// Rejected counts rejected records.
	Rejected *obs.RejectionCounter
	// AbortOnError writes nothing if any record is rejected.
	AbortOnError bool
	// Key is the idempotency key, or "". Its scope is the table and Client, the caller's identity.
	Key, Client string
}

// RecordsReport is the outcome of CopyIn.LoadRecords.
type RecordsReport struct {
	// Accepted counts rows, and Rejected counts input records.
	Accepted int64 `json:"accepted"`
	Rejected int64 `json:"rejected"`
	// Duplicate is true if an earlier request with the same key has written the rows.
	Duplicate bool `json:"duplicate,omitempty"`
	// Errors describes the first maxLineErrors rejected records, in input order.
	Errors        []LineError `json:"errors,omitempty"`
	IgnoredFields []string    `json:"ignoredFields,omitempty"`

	logged []segment.RowError // the entries for the log of rejected records
}

// LineError describes why an input record was rejected. It identifies the record by the 1-based
// line on which it starts, or by its position in formats other than NDJSON and CSV.
type LineError struct {
	Line  int32  `json:"line"`
	Error string `json:"error"`
}

const maxLineErrors = 100

// reject adds a record to the report and to the next block of rows.
func (c *CopyIn) reject(r *RecordsReport, line int32, reason string, record []byte) {
	next := c.writer.Rejected()
	if next.Count++; len(r.logged) < maxLogged {
		entry := rejectedRecord(c.table, line, reason, record)
		r.logged, next.List = append(r.logged, entry), append(next.List, entry)
	}
	r.Rejected++
	at, _ := slices.BinarySearchFunc(r.Errors, line, func(e LineError, line int32) int { return cmp.Compare(e.Line, line) })
	r.Errors = slices.Insert(r.Errors, at, LineError{line, reason})
	r.Errors = r.Errors[:min(len(r.Errors), maxLineErrors)]
}

// Reserve charges n bytes of buffered input to the statement until it ends.
func (c *CopyIn) Reserve(n int64) error { return c.ex.Memory.Reserve(n) }

// Canceled returns an error if the statement was canceled or timed out. It waits while the process is overloaded.
func (c *CopyIn) Canceled() error { return c.ex.FnCtx.Canceled() }

// Fail records err as the statement's outcome and returns the error for the client.
func (c *CopyIn) Fail(err error) error {
	c.ex.Err = c.ex.ClientError(err)
	return c.ex.Err
}

// LoadRecords loads a complete input in one call, as an alternative to Write and Finish. It commits
// the valid records atomically and reports the invalid ones. It fails if all records are invalid.
// No transaction may be open.
func (c *CopyIn) LoadRecords(in Records) (report RecordsReport, err error) {
	write := func() error { return c.writeRecords(in, &report) }
	if in.Key == "" {
		err = write()
	} else {
		// The cluster state holds only hashes, because keys and bodies can contain personal data.
		const hashBytes = 16
		key := sha256.Sum256(fmt.Appendf(nil, "%d %q %q", c.table.ID, in.Client, in.Key))
		digest := sha256.Sum256(fmt.Appendf(nil, "%q %s %x", in.Key, in.Format, sha256.Sum256(in.Body)))
		err = c.txn.CommitOnce(c.ex.Ctx, c.table.ID, key[:hashBytes], digest[:hashBytes], write)
	}
	if IsDataError(err) && report.Rejected > 0 {
		err = cmp.Or(c.logRejected(report.logged), err)
	} else if rest := c.writer.Rejected().List; err == nil && len(rest) > 0 {
		_ = c.logRejected(rest) // the rows are committed, so the request must not fail
	}
	// Rejected records count only if the outcome is final. After any other error, the client sends them again.
	if (err == nil || IsDataError(err)) && report.Rejected > 0 {
		in.Rejected.Add(c.table.ID, c.table.Name, float64(report.Rejected))
	}
	switch {
	case errors.Is(err, txn.ErrDuplicateRequest):
		report.Duplicate, c.ex.Tag, err = true, "COPY 0", nil
	case err != nil:
		report.Accepted = 0
	default:
		c.ex.Tag = "COPY " + strconv.FormatInt(report.Accepted, 10)
	}
	return report, err
}

func (c *CopyIn) writeRecords(in Records, report *RecordsReport) (err error) {
	defer sqlerr.RecoverAbort(&err)
	input := c.inputSchema()
	var defaulted []int // the input columns in which the loader replaces missing values
	for i := range input.Fields {
		f := &input.Fields[i]
		if c.evaluatesDefault(f) {
			defaulted, f.NotNull, f.Computed = append(defaulted, i), false, ""
		} else if f.Name == c.table.Config.TimeColumn {
			f.NotNull = true
		}
	}
	// reserved is the memory reserved for the largest decoded batch so far. A decoded batch can be
	// far larger than the request body.
	var reserved int64
	accept := func(decoded *column.Batch, nulls []*column.Vector, lines []int32, record func(int32) []byte) (err error) {
		if err := context.Cause(c.ex.Ctx); err != nil || decoded.N == 0 {
			return err
		}
		if size := txn.BatchSize(decoded); size > reserved {
			if err := c.Reserve(size - reserved); err != nil {
				return err
			}
			reserved = size
		}
		src := &column.Batch{N: decoded.N, Cols: slices.Clone(decoded.Cols)}
		for k, i := range defaulted {
			if src.Cols[i], err = c.loader.FillDefaults(c.ex.FnCtx, c.cols[i], src.Cols[i], nulls[k]); err != nil {
				return err
			}
		}
		return c.writeValidRows(src, lines, record, report)
	}
	reject := func(line int32, reason string, record []byte) { c.reject(report, line, reason, record) }
	if report.IgnoredFields, err = in.Decode(c.ex.Ctx, c.ex.Memory, c.table, input, defaulted, in.Format, in.Body, accept, reject); err != nil {
		return err
	}
	if report.Rejected > 0 && (in.AbortOnError || report.Accepted == 0) {
		return sqlerr.New("22P04", "no rows were written because line %d is invalid", report.Errors[0].Line)
	}
	_, err = c.writer.Finish()
	return err
}

// evaluatesDefault reports whether a record that omits f gets a default that only the broker can
// compute, such as now(). The decoder applies constants.
func (c *CopyIn) evaluatesDefault(f *schema.Field) bool {
	_, constant := f.ConstantDefault()
	return !constant && c.table.DefaultsOmitted(f)
}

// writeValidRows writes the rows in src. If a row violates a row-level constraint, all rows of the
// same input record are left out.
func (c *CopyIn) writeValidRows(src *column.Batch, lines []int32, record func(line int32) []byte, report *RecordsReport) error {
	rows, err := c.loader.BuildRows(c.ex.FnCtx, src)
	if IsDataError(err) {
		invalid := map[int32]bool{}
		for i, line := range lines {
			if invalid[line] {
				continue
			}
			_, err := c.loader.BuildRows(c.ex.FnCtx, src.Slice(i, i+1))
			if err = cmp.Or(c.ex.FnCtx.Canceled(), err); IsDataError(err) {
				invalid[line] = true
				c.reject(report, line, err.Error(), record(line))
			} else if err != nil {
				return err
			}
		}
		if src = src.Where(func(i int) bool { return !invalid[lines[i]] }); src.N == 0 {
			return nil
		}
		rows, err = c.loader.BuildRows(c.ex.FnCtx, src)
	}
	if err != nil {
		return err
	}
	report.Accepted += int64(rows.N)
	return c.writer.AddCopy(rows)
}

// IsDataError reports whether err is caused by the values of a row: a data exception, a constraint
// violation or an invalid valid-time period.
func IsDataError(err error) bool {
	code := sqlerr.Code(err)
	return strings.HasPrefix(code, "22") || strings.HasPrefix(code, "23") || code == sqlerr.InvalidPeriod
}
