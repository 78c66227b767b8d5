package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// help is what \? prints.
const help = `End statements with a semicolon. Press Ctrl-C to cancel the running statement.
  \d [NAME]                  list relations, or describe one
  \dt, \dv, \di              list tables, views or indexes
  \dn, \du, \l               list schemas, users or databases
  \df [NAME]                 list functions
  \chart [bars|columns|off]  show results as charts; with no argument, chart the last result
  \watch [SECONDS]           rerun the last query at an interval (default 2 seconds)
  \g                         rerun the last query
  \x                         toggle expanded display
  \timing                    toggle statement timing
  \format FORMAT             set the output format: table, csv, tsv or json
  \i FILE                    run the statements in a file
  \copy …                    run COPY with a local file, such as \copy t from 'a.csv' csv header
  \conninfo                  show connection information
  \q                         quit
`

// command runs a backslash command. text is the unterminated SQL that precedes the command; unless
// it is blank, it becomes the query that \g and \watch run. rest is the SQL that stays in the input
// buffer.
func (s *shell) command(ctx context.Context, text, command string) (rest string, err error) {
	words := strings.Fields(strings.TrimSuffix(strings.TrimSpace(command), ";"))
	if len(words) == 0 {
		words = []string{""}
	}
	if strings.TrimSpace(text) != "" {
		s.last = text
	}
	arg := ""
	if len(words) > 1 {
		arg = strings.Join(words[1:], " ")
	}
	name := strings.TrimSuffix(words[0], "+")
	switch name {
	case "q", "quit":
		return "", errQuit
	case "?", "h", "help":
		fmt.Fprint(s.out, help)
	case "x":
		s.toggle(&s.expanded, arg, "Expanded display")
	case "timing":
		s.toggle(&s.timing, arg, "Timing")
	case "chart":
		return "", s.chartCommand(ctx, arg)
	case "watch":
		return "", s.watch(ctx, arg)
	case "g":
		return "", s.query(ctx, s.last)
	case "format":
		return text, s.setFormat(arg)
	case "i", "include":
		return text, s.include(ctx, arg)
	case "copy":
		return text, s.copyFile(ctx, strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(command), ";")[len(words[0]):]))
	case "conninfo":
		fmt.Fprintf(s.out, "Database %q at %s:%d, user %q, server version %s, TLS %t.\n", s.conf.Database, s.conf.Host, s.conf.Port,
			s.conf.User, s.conn.ParameterStatus("server_version"), s.encrypted())
	default:
		keep := s.last
		defer func() { s.last = keep }()
		if name == "d" && arg != "" && !strings.ContainsAny(arg, "*?") {
			return text, s.describe(ctx, arg)
		}
		if q, ok := listQuery(name, arg); ok {
			return text, s.query(ctx, q)
		}
		return text, s.fail("invalid command \\" + words[0] + "; type \\? for help")
	}
	return text, nil
}

// fail prints why a command failed. It returns errScript if StopOnError is set.
func (s *shell) fail(why string) error {
	fmt.Fprintln(s.err, why)
	if s.failed = true; s.StopOnError {
		return errScript
	}
	return nil
}

func (s *shell) toggle(b *bool, arg, what string) {
	switch arg {
	case "on":
		*b = true
	case "off":
		*b = false
	default:
		*b = !*b
	}
	state := "off"
	if *b {
		state = "on"
	}
	fmt.Fprintf(s.out, "%s is %s.\n", what, state)
}

func (s *shell) setFormat(f string) error {
	switch f {
	case "table", "csv", "tsv", "json":
		s.Format = f
		return nil
	}
	return s.fail("the argument of \\format must be table, csv, tsv or json")
}

// chartCommand implements \chart. It sets the chart mode or, without an argument, reruns the last
// query as a chart.
func (s *shell) chartCommand(ctx context.Context, arg string) error {
	switch arg {
	case "off":
		s.chart = ""
	case "bars", "columns":
		s.chart = arg
		fmt.Fprintf(s.out, "Chart mode is %s. Use \\chart off to show results as tables.\n", arg)
	case "":
		was := s.chart
		defer func() { s.chart = was }()
		s.chart = "auto"
		return s.query(ctx, s.last)
	default:
		return s.fail("the argument of \\chart must be \"bars\", \"columns\" or \"off\"")
	}
	return nil
}

// watch reruns the last query at an interval until it fails or the user presses Ctrl-C.
func (s *shell) watch(ctx context.Context, arg string) error {
	interval := 2 * time.Second
	if arg != "" {
		sec, err := strconv.ParseFloat(strings.TrimSpace(arg), 64)
		if err != nil || sec <= 0 {
			return s.fail("\\watch requires a positive number of seconds")
		}
		interval = time.Duration(sec * float64(time.Second))
	}
	if s.last == "" {
		return s.fail("\\watch requires a previous query")
	}
	s.interrupted.Store(false)
	for {
		fmt.Fprintf(s.out, "%s (every %s)\n\n", time.Now().Format(time.DateTime), interval)
		if err := s.query(ctx, s.last); err != nil || s.failed {
			return err
		}
		if s.interrupted.Load() || !s.sleep(ctx, interval) {
			fmt.Fprintln(s.out)
			return nil
		}
	}
}

// include implements \i, which runs the statements in a file.
func (s *shell) include(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return s.fail(err.Error())
	}
	defer f.Close()
	err = s.Run(ctx, newScript(f))
	if errors.Is(err, errScript) && !s.StopOnError {
		return nil
	}
	return err
}

// listQuery returns the catalog query of a listing command such as \dt, or false for an unknown
// command.
func listQuery(name, arg string) (string, bool) {
	pattern := "%"
	if arg != "" {
		pattern = strings.NewReplacer("*", "%", "?", "_").Replace(strings.ToLower(arg))
	}
	like := "like " + sqlquote.Literal(pattern)
	relations := func(kinds string) string {
		return `select n.nspname as "Schema", c.relname as "Name",
			case c.relkind when 'r' then 'table' when 'v' then 'view' when 'm' then 'materialized view' when 'i' then 'index' else c.relkind::text end as "Type"
			from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
			where c.relkind in (` + kinds +
			`) and n.nspname not in ('pg_catalog', 'information_schema', 'system') and lower(c.relname) ` +
			like + ` order by 1, 2`
	}
	switch name {
	case "d":
		return relations("'r','v','m'"), true
	case "dt":
		return relations("'r'"), true
	case "dv":
		return relations("'v','m'"), true
	case "di":
		return relations("'i'"), true
	case "dn":
		return `select nspname as "Name" from pg_catalog.pg_namespace where nspname ` + like + ` order by 1`, true
	case "du":
		return `select rolname as "Name", rolsuper as "Administrator" from pg_catalog.pg_roles where rolname ` + like + ` order by 1`, true
	case "df":
		return `select p.proname as "Name", pg_catalog.pg_get_function_result(p.oid) as "Result", pg_catalog.pg_get_function_arguments(p.oid) as "Arguments"
			from pg_catalog.pg_proc p where p.proname ` + like + ` order by 1, 3`, true
	case "l":
		return `select datname as "Name", pg_catalog.pg_encoding_to_char(encoding) as "Encoding" from pg_catalog.pg_database order by 1`, true
	}
	return "", false
}
