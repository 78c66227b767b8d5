package main

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/reference"
)

// componentCommands are the commands that start a long-running process. Their flags are documented
// on one reference page.
var componentCommands = []string{"standalone", "controller", "broker", "server", "minion"}

func commandPageName(cmd *cobra.Command) string {
	return strings.Join(strings.Fields(cmd.CommandPath())[1:], "-")
}

func commandLink(dir string, cmd *cobra.Command) string {
	return "[" + inlineCode(cmd.CommandPath()) + "](" + dir + commandPageName(cmd) + ".md)"
}

func writeCommandPages(pages pageSet, root *cobra.Command) {
	index := pages.add("cli", "Command line",
		"The `alluvium` binary runs every component and includes the administration tools. "+
			"`alluvium COMMAND --help` shows the same information as these pages. "+
			"Flags can also be set in [the environment or a config file](server-flags.md).")
	index.paragraph("## Commands")
	index.table("Command", "Description")
	for _, cmd := range visibleCommands(root) {
		index.row(commandLink("cli/", cmd), escapeMarkdown(cmd.Short))
		writeCommandPage(pages, cmd)
	}
	writeFlagTable(index, "Global flags", visibleFlags(root.PersistentFlags()))
}

func writeCommandPage(pages pageSet, cmd *cobra.Command) {
	p := pages.add("cli/"+commandPageName(cmd), cmd.CommandPath(), escapeMarkdown(strings.TrimSuffix(cmd.Short, "."))+".")
	// Put the long help in a code block, because its line breaks and indentation are meant for a
	// terminal.
	usage := cmd.UseLine()
	if !cmd.Runnable() {
		usage = cmd.CommandPath() + " COMMAND"
	}
	p.codeBlock("text", usage+"\n\n"+cmd.Long)
	if cmd.Example != "" {
		p.paragraph("## Examples")
		p.codeBlock("sh", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n")[1:])
	}
	if cmd.HasAvailableSubCommands() {
		p.paragraph("## Subcommands")
		p.table("Command", "Description")
		for _, sub := range visibleCommands(cmd) {
			p.row(commandLink("", sub), escapeMarkdown(sub.Short))
		}
	}
	if slices.Contains(componentCommands, commandPageName(cmd)) {
		p.paragraph("See [Server flags](../server-flags.md) for the flags of this command.")
		return
	}
	inherited := slices.DeleteFunc(visibleFlags(cmd.InheritedFlags()), func(f *pflag.Flag) bool {
		return cmd.Root().PersistentFlags().Lookup(f.Name) == f
	})
	writeFlagTable(p, "Flags", append(visibleFlags(cmd.LocalFlags()), inherited...))
	p.paragraph("See also the [global flags and the other commands](../cli.md).")
}

func visibleFlags(set *pflag.FlagSet) (flags []*pflag.Flag) {
	set.VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" {
			flags = append(flags, f)
		}
	})
	return flags
}

func writeFlagTable(p *markdownPage, title string, flags []*pflag.Flag) {
	if len(flags) == 0 {
		return
	}
	p.paragraph("## " + title)
	p.table("Flag", "Type", "Default", "Description")
	for _, f := range flags {
		p.row(flagCells(f)...)
	}
}

// flagCells returns the name, type, default and description of a flag. Like --help, it omits a zero
// default, which often stands for a computed one that the description explains.
func flagCells(f *pflag.Flag) []string {
	name := inlineCode("--" + f.Name)
	if f.Shorthand != "" {
		name += ", " + inlineCode("-"+f.Shorthand)
	}
	typ, usage := pflag.UnquoteUsage(f)
	def := strings.Trim(f.DefValue, "[]")
	if f.Value.Type() == "bool" {
		typ = "bool"
	} else if def == "0" || def == "0s" {
		def = ""
	}
	return []string{name, escapeMarkdown(typ), inlineCode(def), escapeMarkdown(usage)}
}

func writeServerFlagsPage(pages pageSet, root *cobra.Command) {
	p := pages.add("server-flags", "Server flags",
		"These flags configure `alluvium standalone`, `controller`, `broker`, `server` and `minion`. "+
			"A flag such as `--data-dir` can also be set with the environment variable `ALLUVIUM_DATA_DIR`, "+
			"or with the key `data-dir` in the YAML file that `--config` names. "+
			"The command line takes precedence over environment variables, which take precedence over the file.")
	// A flag gets several rows if its default or description depends on the command.
	commandsByRow := map[string][]string{}
	for _, cmd := range root.Commands() {
		if slices.Contains(componentCommands, cmd.Name()) {
			for _, f := range append(visibleFlags(cmd.LocalFlags()), visibleFlags(cmd.InheritedFlags())...) {
				row := strings.Join(flagCells(f), " | ")
				commandsByRow[row] = append(commandsByRow[row], cmd.Name())
			}
		}
	}
	p.table("Flag", "Type", "Default", "Description", "Commands")
	for _, row := range slices.Sorted(maps.Keys(commandsByRow)) {
		commands := slices.Sorted(slices.Values(commandsByRow[row]))
		if len(commands) == len(componentCommands) {
			commands = []string{"all"}
		}
		p.row(row, strings.Join(commands, ", "))
	}
}

func writeOptionsPage(pages pageSet, name, header string) {
	source := reference.Load(name)[0]
	p := pages.add(name, source.Title, source.Intro)
	p.table(header, "Type", "Default", "Description")
	for _, e := range source.Entries {
		p.row(inlineCode(e.Heading), e.Attribute("type"), e.Attribute("default"), e.Description)
	}
}

func writeSessionSettingsPage(pages pageSet) {
	p := pages.add("session-settings", "Session settings",
		"Change a setting with `SET name = value` and display it with `SHOW name`. "+
			"`ALTER ROLE … SET` and `ALTER DATABASE … SET` change the default for new sessions. "+
			"For timeouts and `memory_limit`, that default is also a [limit](../operations/workload-management.md#limit-a-role). "+
			"Durations and sizes accept units, as in `'30s'` and `'512MB'`. "+
			"Applications can define their own settings, whose names must contain a dot.")
	infos := settings.Defaults()
	slices.SortFunc(infos, func(a, b settings.Info) int {
		return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name))
	})
	var compatibility []string
	p.table("Setting", "Type", "Default", "Description")
	for _, s := range infos {
		if s.CompatibilityOnly {
			compatibility = append(compatibility, s.Name)
			continue
		}
		typ, def, description := s.Type, inlineCode(s.Default), escapeMarkdown(s.Doc)
		switch {
		case len(s.Enum) > 0:
			typ = inlineCodeList(s.Enum)
		case s.Unit != "":
			typ += " (" + s.Unit + ")"
		}
		if s.Name == "memory_limit" { // The value depends on the machine that generates the page.
			def = "A quarter of Go's memory limit"
		}
		if s.Context == "internal" {
			description += " Read-only."
		}
		p.row(inlineCode(s.Name), typ, def, description)
	}
	p.paragraph("## PostgreSQL compatibility settings")
	p.paragraph("These settings exist for compatibility and have no effect. You can read any of them. You can change a setting if PostgreSQL allows changing it in a session. " +
		"A few settings reject values that Alluvium does not implement. For example, `exit_on_error` accepts only `off`.")
	p.paragraph(inlineCodeList(compatibility))
}

func writeLimitsPage(t *testing.T, pages pageSet) {
	source := reference.Load("limits")[0]
	p := pages.add("limits", source.Title, source.Intro)
	p.table("Limit", "Maximum", "Applies to")
	printer := message.NewPrinter(language.English)
	for _, e := range source.Entries {
		checkEntry(t, "limits", e, "constant", "unit")
		file, name, _ := strings.Cut(e.Attribute("constant"), " ")
		value, unit := readConstant(t, file, name), e.Attribute("unit")
		for _, larger := range [][2]string{{"bytes", "KiB"}, {"KiB", "MiB"}} {
			if unit == larger[0] && value%1024 == 0 {
				value, unit = value/1024, larger[1]
			}
		}
		p.row(e.Heading, printer.Sprintf("%d %s", value, unit), e.Description)
	}
	p.paragraph(strings.TrimSpace(reference.ScaleLimits))
}

// readConstant reads an integer constant by parsing a Go source file, because most of the
// documented limits are unexported constants.
func readConstant(t *testing.T, file, name string) int64 {
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, filepath.Join(repositoryRoot, file), nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatalf("correct the :constant line of %s in %slimits.txt: %v", name, referenceData, err)
	}
	for node := range ast.Preorder(parsed) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok || spec.Names[0].Name != name || len(spec.Values) != 1 {
			continue
		}
		result, err := types.Eval(files, nil, token.NoPos, types.ExprString(spec.Values[0]))
		if err != nil {
			t.Fatalf("%s in %s must consist of literals: %v", name, file, err)
		}
		value, _ := constant.Int64Val(result.Value)
		return value
	}
	t.Fatalf("%s has no constant %s: correct its :constant line in %slimits.txt", file, name, referenceData)
	return 0
}
