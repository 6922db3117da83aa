package main

import (
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate"
)

// addSelectionFlags adds the flags that select the samples for compare --samples and copy.
func addSelectionFlags(fl *pflag.FlagSet, s *migrate.Selection, purpose, defaultEnd string) {
	fl.StringVar(&s.Match, "match", "", "selector of the series to "+purpose+" (default: all series)")
	fl.StringVar(&s.Start, "start", "", "time of the first sample to "+purpose+", as RFC 3339 or Unix seconds (default: the oldest sample)")
	fl.StringVar(&s.End, "end", "", "time of the last sample to "+purpose+", as RFC 3339 or Unix seconds (default: "+defaultEnd+")")
}
