// Package dashboard parses and validates dashboard definitions and binds filter values to their
// queries. The controller stores dashboards and runs the queries.
package dashboard

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// Dashboard is a page of panels, each of which visualizes the result of a query.
type Dashboard struct {
	Title string `json:"title"`
	// RefreshSeconds is the automatic refresh interval. Zero disables it.
	RefreshSeconds int `json:"refreshSeconds,omitempty"`
	// TimeRange is the default time range: a duration that ends now, such as "15m", "6h" or "7d", or
	// two RFC 3339 timestamps separated by a slash. If it is set, queries can use the parameters
	// {from}, {to} and {interval}.
	TimeRange string   `json:"timeRange,omitempty"`
	Filters   []Filter `json:"filters"`
	Panels    []Panel  `json:"panels"`
	// EmbedRoles lists the roles whose application tokens can open the dashboard.
	EmbedRoles []string `json:"embedRoles,omitempty"`
}

// Filter is a value that the viewer chooses. Queries refer to it as {name}.
type Filter struct {
	Name  string `json:"name"`
	Label string `json:"label,omitempty"`
	// Value is the default; "" is NULL.
	Value   string   `json:"value,omitempty"`
	Options []string `json:"options,omitempty"`
}

// Panel is a query and the visualization of its result.
type Panel struct {
	Title string `json:"title"`
	SQL   string `json:"sql"`
	// View is the chart type; "" chooses one from the result.
	View string `json:"view,omitempty" enum:",table,number,line,area,bar,scatter,pie"`
	// Wide is equivalent to a Width of 12. It applies only if Width is 0.
	Wide bool `json:"wide,omitempty"`
	Display
}

// Display holds the options that control how a panel is drawn. Zero values select the defaults.
type Display struct {
	// Width is the number of grid columns that the panel spans, out of 12. The default is 6.
	Width int `json:"width,omitempty"`
	// Height is the height of the chart in pixels.
	Height int `json:"height,omitempty"`
	// Unit is shown with each value. The units "bytes", "ms" and "s" are scaled automatically.
	Unit string `json:"unit,omitempty"`
	// X names the result column for the x axis, and Y names the columns to plot.
	X string   `json:"x,omitempty"`
	Y []string `json:"y,omitempty"`
	// Series names the result column whose values split the rows into series.
	Series  string `json:"series,omitempty"`
	Stacked bool   `json:"stacked,omitempty"`
}

func (d *Display) check() error {
	switch {
	case d.Width < 0 || d.Width > gridColumns:
		return fmt.Errorf("width must be between 1 and %d, not %d", gridColumns, d.Width)
	case d.Height != 0 && (d.Height < minHeight || d.Height > maxHeight):
		return fmt.Errorf("height must be between %d and %d, not %d", minHeight, maxHeight, d.Height)
	case len(d.Y) > maxOptions:
		return fmt.Errorf("panel field \"y\" can list at most %d columns", maxOptions)
	}
	for _, name := range append([]string{d.X, d.Series}, d.Y...) {
		if err := checkText("column name", name); err != nil {
			return err
		}
	}
	return checkText("unit", d.Unit)
}

// Bounds of a panel's size.
const (
	gridColumns          = 12
	minHeight, maxHeight = 100, 1000
)

// Size limits, needed because the cluster state holds all dashboards in memory.
const (
	maxPanels     = 40
	maxFilters    = 20
	maxOptions    = 200
	maxEmbedRoles = 200
	maxText       = 200
	maxSQL        = 32 << 10
	maxRefresh    = 24 * 60 * 60
)

var views = []string{"", "table", "number", "line", "area", "bar", "scatter", "pie"}

var filterName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,62}$`)

// Parse decodes and validates a dashboard. Filters and Panels of the result are never nil.
func Parse(raw []byte) (*Dashboard, error) {
	d := &Dashboard{}
	if err := Decode(raw, d); err != nil {
		return nil, err
	}
	if d.Filters == nil {
		d.Filters = []Filter{}
	}
	if d.Panels == nil {
		d.Panels = []Panel{}
	}
	return d, d.check()
}

// Decode decodes JSON, rejecting unknown fields and trailing data.
func Decode(raw []byte, into any) error {
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.DisallowUnknownFields()
	if err := dec.Decode(into); err != nil {
		return fmt.Errorf("invalid document: %s", jsontext.Explain(err))
	}
	if _, err := dec.Token(); err != io.EOF {
		return fmt.Errorf("unexpected data after the end of the document")
	}
	return nil
}

func (d *Dashboard) check() error {
	switch {
	case len(d.Panels) > maxPanels || len(d.Filters) > maxFilters:
		return fmt.Errorf("a dashboard can have at most %d panels and %d filters, got %d and %d", maxPanels, maxFilters, len(d.Panels), len(d.Filters))
	case len(d.EmbedRoles) > maxEmbedRoles:
		return fmt.Errorf("embedRoles can have at most %d roles, got %d", maxEmbedRoles, len(d.EmbedRoles))
	case d.RefreshSeconds < 0 || d.RefreshSeconds > maxRefresh:
		return fmt.Errorf("refreshSeconds must be between 0 and %d, not %d", maxRefresh, d.RefreshSeconds)
	}
	if err := checkText("title", d.Title); err != nil {
		return err
	}
	var parameters []string
	if d.TimeRange != "" {
		if _, _, err := parseTimeRange(d.TimeRange, time.Time{}); err != nil {
			return err
		}
		parameters = slices.Clone(timeParameters)
	}
	seen := map[string]bool{}
	for _, f := range d.Filters {
		if err := f.check(); err != nil {
			return err
		}
		if seen[f.Name] {
			return fmt.Errorf("duplicate filter name %q", f.Name)
		}
		if slices.Contains(parameters, f.Name) {
			return fmt.Errorf("filter name %q is reserved for the time range", f.Name)
		}
		seen[f.Name] = true
		parameters = append(parameters, f.Name)
	}
	for i := range d.Panels {
		if err := d.Panels[i].checkWithParameters(parameters); err != nil {
			return fmt.Errorf("panel %d (%s): %w", i+1, d.Panels[i].Title, err)
		}
	}
	return nil
}

func (f *Filter) check() error {
	if !filterName.MatchString(f.Name) {
		return fmt.Errorf("filter name %q can contain only letters, digits and underscores", f.Name)
	}
	if len(f.Options) > maxOptions {
		return fmt.Errorf("filter %s has more than %d options", f.Name, maxOptions)
	}
	for _, text := range append([]string{f.Label, f.Value}, f.Options...) {
		if err := checkText("filter "+f.Name, text); err != nil {
			return err
		}
	}
	return nil
}

// Check validates a panel without parsing its SQL.
func (p *Panel) Check() error {
	switch {
	case len(p.SQL) == 0 || len(p.SQL) > maxSQL:
		return fmt.Errorf("the panel's SQL must be 1 to %d bytes long, not %d", maxSQL, len(p.SQL))
	case !slices.Contains(views, p.View):
		return fmt.Errorf("the panel's view must be one of %q, not %q", views[1:], p.View)
	}
	if err := p.check(); err != nil {
		return err
	}
	return checkText("title", p.Title)
}

// checkWithParameters is like Check, but also rejects references to undefined parameters.
func (p *Panel) checkWithParameters(parameters []string) error {
	if err := p.Check(); err != nil {
		return err
	}
	_, names, err := Bind(p.SQL)
	for _, n := range names {
		if err == nil && !slices.Contains(parameters, n) {
			err = fmt.Errorf("the panel's SQL refers to undefined filter {%s}", n)
		}
	}
	return err
}

func checkText(what, text string) error {
	if len(text) > maxText || !utf8.ValidString(text) {
		return fmt.Errorf("%s must be valid UTF-8 of at most %d bytes", what, maxText)
	}
	return nil
}

// Values returns the chosen or default value of each named parameter; nil is NULL. It rejects
// unknown filters and values that are not among a filter's options.
func (d *Dashboard) Values(names []string, chosen Selection, now time.Time) ([]*string, error) {
	times, err := d.timeValues(chosen.TimeRange, now)
	if err != nil {
		return nil, err
	}
	for name := range chosen.Filters {
		if !slices.ContainsFunc(d.Filters, func(f Filter) bool { return f.Name == name }) {
			return nil, fmt.Errorf("the dashboard has no filter %q", name)
		}
	}
	out := make([]*string, len(names))
	for i, name := range names {
		if v, ok := times[name]; ok {
			out[i] = &v
			continue
		}
		at := slices.IndexFunc(d.Filters, func(f Filter) bool { return f.Name == name })
		if at < 0 {
			return nil, fmt.Errorf("the dashboard has no filter %q", name)
		}
		f := &d.Filters[at]
		v, given := chosen.Filters[name]
		switch {
		case !given:
			v = f.Value
		case v != "" && v != f.Value && len(f.Options) > 0 && !slices.Contains(f.Options, v):
			return nil, fmt.Errorf("filter %s has no option %q", name, v)
		}
		if v != "" {
			out[i] = &v
		}
	}
	return out, nil
}

// Digest hashes the queries and filters. Display options do not affect it.
func (d *Dashboard) Digest() string {
	h := sha256.New()
	enc := json.NewEncoder(h)
	enc.Encode(d.Filters) // writing to a hash cannot fail
	for _, p := range d.Panels {
		enc.Encode(p.SQL)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}
