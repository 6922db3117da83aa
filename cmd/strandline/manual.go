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

var errNoPage = errors.New("no page or section matches; `strandline manual` lists the pages")

func newManual() *cobra.Command {
	var search bool
	cmd := &cobra.Command{
		Use:   "manual [PAGE | WORD...]",
		Short: "List the pages of the manual, print one, or search their text",
		Example: `  strandline manual incidents
  strandline manual why is my query slow
  strandline manual 'part of an error message'
  strandline manual --search backup`,
		ValidArgsFunction: cobra.FixedCompletions(manual.Names(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return listPages(cmd.OutOrStdout())
			}

			words := strings.Join(args, " ")
			if text, err := manual.Page(words); err == nil && !search {
				return show(cmd.OutOrStdout(), text)
			}
			return searchManual(cmd.OutOrStdout(), words)
		},
	}
	cmd.Flags().BoolVar(&search, "search", false, "search the text even if the word is the name of a page")
	return cmd
}

// searchManual writes the sections that match some words, each with the name of its page and an excerpt.
func searchManual(w io.Writer, words string) error {
	hits := manualindex.NewIndex().Search(words)
	if len(hits) == 0 {
		return fmt.Errorf("%s: %w", words, errNoPage)
	}

	var list bytes.Buffer
	for _, h := range hits {
		fmt.Fprintf(&list, "%s: %s\n    %s\n\n", h.Page, cmp.Or(h.Heading, h.Title), h.Excerpt)
	}
	fmt.Fprintf(&list, "To read a page, run `strandline manual PAGE`, such as `strandline manual %s`.\n", hits[0].Page)
	return show(w, list.Bytes())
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
	_, err := fmt.Fprintln(w, list.String()+"To search all pages, run `strandline manual WORD...`.\nIf something is failing now, start with `strandline manual incidents`.")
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
