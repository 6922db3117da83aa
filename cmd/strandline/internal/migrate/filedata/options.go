package filedata

import (
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// Options configure a Reader. Most fields are the value of the flag of `strandline import` with the same
// name. An empty value selects detection.
type Options struct {
	Precision string
	Labels    labels.Labels // added to series that lack them
	Strict    bool          // the first invalid line ends the import
	PartBytes int           // approximate amount of text per part; default 32 MiB
	// Observe, if set, receives every batch, including those of parts that are skipped.
	Observe func(*model.Batch)

	// For line protocol.
	Naming     ingest.InfluxNaming
	OmitDB     bool  // ignore the database names in an export
	OmitPolicy bool  // ignore the retention policies in an export
	Now        int64 // timestamp of points that have none, in milliseconds

	// For CSV. Columns are given by name, or by number starting at 1.
	Delimiter, Decimal                        string
	HeaderLine                                int
	Timezone, DateOrder, RepeatedHour         string
	TimeFormat                                string
	Metric, MetricColumn                      string
	TimeColumns                               []string // a timestamp, or a date and a time of day
	LabelColumns, ValueColumns, IgnoreColumns []string
	MissingValues                             []string
}

func (o *Options) delimiter() (rune, error) {
	if r, ok := map[string]rune{"comma": ',', "semicolon": ';', "tab": '\t', `\t`: '\t'}[strings.ToLower(o.Delimiter)]; ok {
		return r, nil
	}
	if len(o.Delimiter) != 1 || !strings.Contains(",;\t|: ", o.Delimiter) {
		return 0, fmt.Errorf(`--delimiter: expected comma, semicolon, tab, "|", ":" or " ", got %q`, o.Delimiter)
	}
	return rune(o.Delimiter[0]), nil
}

// decimal returns the decimal separator, or 0 if it is not set.
func (o *Options) decimal() (byte, error) {
	c, ok := map[string]byte{"": 0, "point": '.', ".": '.', "comma": ',', ",": ','}[strings.ToLower(o.Decimal)]
	if !ok {
		return 0, fmt.Errorf("--decimal: expected point or comma, got %q", o.Decimal)
	}
	return c, nil
}

// location returns the time zone of local times, or nil if it is not set.
func (o *Options) location() (*time.Location, error) {
	switch strings.ToLower(o.Timezone) {
	case "":
		return nil, nil
	case "local":
		return time.Local, nil
	}
	if offset, ok := parseOffset(o.Timezone); ok {
		return time.FixedZone(o.Timezone, int(offset/1000)), nil
	}
	loc, err := time.LoadLocation(o.Timezone)
	if err != nil {
		return nil, fmt.Errorf("--timezone: expected a name such as Europe/Berlin, an offset such as +01:00, UTC or local: %w", err)
	}
	return loc, nil
}
