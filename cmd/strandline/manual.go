package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/manualindex"
	"github.com/strandline-db/strandline/cmd/strandline/manual"
)

var errNoPage = errors.New("no such page; `strandline manual` lists them")

func newManual() *cobra.Command {
	return &cobra.Command{
		Use:   "manual [PAGE]",
		Short: "List the pages of the manual, or print one",
		Example: `  strandline manual incidents
  strandline manual cluster
  strandline manual errors | grep -A6 'part of the message'`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.FixedCompletions(manual.Names(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return listPages(cmd.OutOrStdout())
			}
			text, err := manual.Page(args[0])
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], errNoPage)
			}
			return show(cmd.OutOrStdout(), text)
		},
	}
}

// listPages writes the name and the title of each page, grouped by task.
func listPages(w io.Writer) error {
	var list strings.Builder
	for _, group := range manualindex.Groups() {
		fmt.Fprintf(&list, "%s:\n", group.Title)
		for _, name := range group.Pages {
			text, err := manual.Page(name)
			if err != nil {
				return err
			}
			title, _, _ := strings.Cut(string(text), "\n")
			fmt.Fprintf(&list, "  %-21s %s\n", name, strings.TrimPrefix(title, "# "))
		}
		list.WriteString("\n")
	}
	_, err := fmt.Fprintln(w, list.String()+"If something is failing now, start with `strandline manual incidents`.")
	return err
}

// show writes a page, through a pager where a person reads it in a terminal.
func show(w io.Writer, text []byte) error {
	if f, ok := terminalOf(w); ok {
		if pager, err := exec.LookPath(cmp.Or(os.Getenv("PAGER"), "less")); err == nil {
			cmd := exec.Command(pager)
			cmd.Env = append([]string{"LESS=FRX"}, os.Environ()...) // a short page needs no keys
			cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(text), f, os.Stderr
			return cmd.Run()
		}
	}
	_, err := w.Write(text)
	return err
}
