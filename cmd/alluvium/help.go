package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// commandGroups are the sections of the top-level help, in order.
var commandGroups = []struct {
	title    string
	commands []string
}{
	{"Run Alluvium:", []string{"standalone", "demo", "controller", "broker", "server", "minion"}},
	{"Load and query data:", []string{"sql", "ingest", "table", "schema", "apply", "segment"}},
	{"Back up and copy:", []string{"backup", "restore", "clone", "branch"}},
	{"Operate a cluster:", []string{"health", "instance", "tenant", "rebalance", "job", "task", "size"}},
	{"Security and privacy:", []string{"user", "token", "signing-key", "certs", "audit", "verify", "privacy", "emergency"}},
	{"Migrate from Apache Pinot:", []string{"import", "compare"}},
	{"Kubernetes hooks:", []string{"prestop", "rollout"}},
	{"Other commands:", []string{"version"}},
}

// applyConventions adds the behavior that all commands share, such as help groups, examples and
// usage hints in errors. Call it after all commands have been added.
func applyConventions(root *cobra.Command) {
	for _, g := range commandGroups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(g.commands, cmd.Name()) {
				cmd.GroupID = g.title
			}
		}
	}
	other := commandGroups[len(commandGroups)-1].title
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usageError(cmd, err) })
	walkCommands(root, func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(acceptHostPort)
		if lines := commandExamples[cmd.CommandPath()]; cmd.Example == "" && lines != nil {
			cmd.Example = "  " + strings.Join(lines, "\n  ")
		}
		if check := cmd.Args; check != nil {
			cmd.Args = func(cmd *cobra.Command, args []string) error { return usageError(cmd, check(cmd, args)) }
		}
	})
	rejectUnknownSubcommands(root)
}

// rejectUnknownHelpTopics adds Cobra's help command and makes an unknown topic an error. By default,
// Cobra prints a usage message and exits with status 0.
func rejectUnknownHelpTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"})
	help.Args = func(_ *cobra.Command, args []string) error {
		topic, rest, err := root.Find(args)
		if err != nil || !topic.HasSubCommands() {
			return err
		}
		return usageError(topic, cobra.NoArgs(topic, rest))
	}
}

// usageError adds a pointer to the command's help to err, which may be nil.
func usageError(cmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w\nRun '%s --help' for usage", err, cmd.CommandPath())
}

func walkCommands(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		walkCommands(sub, visit)
	}
}

// rejectUnknownSubcommands makes a mistyped subcommand an error. Cobra does that only at the top
// level; further down, it prints the parent's help and exits with status 0.
func rejectUnknownSubcommands(root *cobra.Command) {
	walkCommands(root, func(cmd *cobra.Command) {
		if !cmd.HasParent() || cmd.Runnable() {
			return
		}
		cmd.SuggestionsMinimumDistance = 2
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			err := cobra.NoArgs(cmd, args)
			if err == nil {
				return nil
			}
			if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
				err = fmt.Errorf("%w; did you mean %q?", err, near[0])
			}
			return usageError(cmd, err)
		}
	})
}
