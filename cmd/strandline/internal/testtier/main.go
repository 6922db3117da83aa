package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "testtier:", err)
		os.Exit(1)
	}
}

const usage = `usage:
  testtier TIER TEST_BINARY [ARGUMENT...]
  testtier TIER
  testtier -packages [-run REGEXP] TIER [DIRECTORY...]`

func run(args []string) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	if args[0] == "-packages" {
		return printPackages(args[1:])
	}

	tier := args[0]
	tests, err := selectTests(os.DirFS("."), tier)
	if err != nil {
		return err
	}
	var pattern string // An empty one skips nothing.
	if len(tests.skipped) > 0 {
		pattern = "^(" + strings.Join(tests.skipped, "|") + ")$"
	}
	if len(args) == 1 {
		_, err := fmt.Println(pattern)
		return err
	}

	if err := os.Setenv("TEST_TIER", tier); err != nil {
		return err
	}
	// The test binary replaces this process, so that the signals of go test reach it.
	binary := args[1]
	return syscall.Exec(binary, slices.Concat([]string{binary, "-test.skip=" + pattern}, args[2:]), os.Environ())
}

// printPackages prints the packages that have a test in a tier, one per line.
func printPackages(args []string) error {
	var q packageQuery
	flags := flag.NewFlagSet("packages", flag.ContinueOnError)
	flags.StringVar(&q.run, "run", "", "regular expression that a test of the package must match, as for go test")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() == 0 {
		return errors.New(usage)
	}
	q.tier = flags.Arg(0)
	q.dirs = flags.Args()[1:]

	packages, err := findPackages(os.DirFS("."), q)
	if err != nil {
		return err
	}
	_, err = fmt.Println(strings.Join(packages, "\n"))
	return err
}
