package transform

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/security/privacy"
)

// compileToRun is like compile but also loads the privacy rules and their pseudonymization keys.
func compileToRun(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options, streamed bool) (*pipeline, error) {
	p, err := compile(cfg, s, opt, streamed)
	if err != nil {
		return nil, err
	}
	p.redactErrors = privacy.RedactsRejected(cfg)
	p.privacyColumns, err = privacy.Columns(cfg, s)
	return p, err
}

// applyPrivacyRules applies the table's privacy treatments, such as pseudonymization, after all expressions
// have been evaluated. It returns a mask of the rows to drop, because they match the filter or
// belong to an erased data subject. The mask may be nil.
func (p *pipeline) applyPrivacyRules() (unwanted *column.Vector) {
	if p.filter != nil {
		unwanted = p.filter.vec
	}
	for _, c := range p.privacyColumns {
		v := p.columns[c.Index].value
		if c.Treats() {
			to := v.next()
			c.Treat(to, v.vec)
			v.take(to)
		}
		if c.Erases() {
			before := unwanted
			p.dropMask.vec, p.dropMask.typ = before, schema.Bool
			unwanted = p.dropMask.next()
			for i := range v.vec.N {
				unwanted.Append(column.BoolValue(isTrue(before, i) || c.IsErased(v.vec.Value(i))))
			}
		}
	}
	return unwanted
}

// redactReason keeps only the column name of a rejection reason, because the rest may quote the
// record.
func (p *pipeline) redactReason(reason string) string {
	name, _, _ := strings.Cut(reason, ": ")
	if p.read.Index(name) >= 0 || slices.ContainsFunc(p.columns, func(c output) bool { return c.name == name }) {
		return name + ": the value is missing or invalid " + privacy.Withheld
	}
	return "could not decode the record " + privacy.Withheld
}

// redactRowError applies redactReason to a file row error.
func (p *pipeline) redactRowError(e *file.Error) *file.Error {
	if !p.redactErrors || e.Row == 0 {
		return e
	}
	own, kind := *e, file.ErrMismatch
	if errors.Is(e.Err, file.ErrCorrupt) {
		kind = file.ErrCorrupt
	}
	if own.Err = fmt.Errorf("%w %s", kind, privacy.Withheld); e.Column == "" {
		own.Err = fmt.Errorf("%w: %s", kind, p.redactReason(strings.TrimPrefix(e.Err.Error(), kind.Error()+": ")))
	}
	return &own
}

// checkTreatedColumns rejects a privacy treatment of a column that a CHECK constraint or a
// generated column depends on.
func checkTreatedColumns(t *schema.Table) error {
	var expressions []string
	for _, c := range t.Schema.Checks {
		expressions = append(expressions, c.Expression)
	}
	for _, f := range t.Schema.Fields {
		if isGenerated(f) {
			expressions = append(expressions, f.Computed)
		}
	}
	for _, p := range t.Config.Ingestion.Privacy {
		if p.Treatment != "" && storedexpr.ReferencesColumn(p.Column, expressions...) {
			return fmt.Errorf("ingestionConfig.privacyConfigs: "+
				"column %q cannot have a privacy treatment because it is used by a CHECK constraint or generated column", p.Column)
		}
	}
	return nil
}
