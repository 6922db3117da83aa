package filedata

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// maxAttempts limits how often the start of a file is read to find the flags that it requires.
const maxAttempts = 20

// choice is a flag with a value.
type choice struct{ flag, value string }

// ambiguousError describes input that requires a flag. At the start of a file, it prevents the import.
type ambiguousError struct {
	error
	// likely resolves the error. It is used only to find further errors, never to store samples. If it is
	// zero, the search ends.
	likely choice
}

func needsFlag(likely choice, format string, args ...any) error {
	return ambiguousError{fmt.Errorf(format, args...), likely}
}

func isAmbiguous(err error) bool {
	_, ok := errors.AsType[ambiguousError](err)
	return ok
}

// as returns the choice that gives the column a role.
func (c *column) as(flag string) choice {
	if c.byNumber {
		return choice{flag, strconv.Itoa(c.index + 1)}
	}
	return choice{flag, c.name}
}

// interpret returns the table in the start of a file. If that requires flags, the error lists all of them.
func interpret(head []byte, partial bool, o Options) (*table, error) {
	var problems []string
	var assumed []choice
	for range maxAttempts {
		t, err := detectTable(head, &o)
		if err == nil {
			err = t.probe(head, partial)
		}
		if len(problems) == 0 && !isAmbiguous(err) {
			return t, err
		}
		before := len(assumed)
		for _, err := range splitErrors(err) {
			ambiguous, ok := errors.AsType[ambiguousError](err)
			if !ok || slices.Contains(assumed[:before], ambiguous.likely) { // It may result from a wrong assumption.
				continue
			}
			problems = append(problems, err.Error())
			assumed = append(assumed, ambiguous.likely)
			head = o.assume(ambiguous.likely, head)
		}
		if len(assumed) == before {
			break
		}
	}
	if problems = slices.Compact(problems); len(problems) == 1 {
		return nil, errors.New(problems[0])
	}
	return nil, fmt.Errorf("the file requires several flags, so nothing was imported:\n%s", strings.Join(problems, "\n"))
}

// splitErrors reverses errors.Join.
func splitErrors(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	return []error{err}
}

// assume applies a choice to the options, or to the start of the file, which it returns.
func (o *Options) assume(c choice, head []byte) []byte {
	lists := map[string]*[]string{"time-column": &o.TimeColumns, "label-columns": &o.LabelColumns, "value-columns": &o.ValueColumns,
		"ignore-columns": &o.IgnoreColumns, "missing-values": &o.MissingValues}
	texts := map[string]*string{"decimal": &o.Decimal, "timezone": &o.Timezone, "date-order": &o.DateOrder, "repeated-hour": &o.RepeatedHour,
		"precision": &o.Precision, "metric": &o.Metric}
	switch {
	case lists[c.flag] != nil:
		*lists[c.flag] = append(slices.Clip(*lists[c.flag]), c.value)
	case texts[c.flag] != nil:
		*texts[c.flag] = c.value
	case c.flag == "header-line":
		o.HeaderLine, _ = strconv.Atoi(c.value)
	case c.flag == "encoding":
		decoded, _ := Decode(bytes.NewReader(head), c.value) // The encoding exists, and accepts any bytes.
		head, _ = io.ReadAll(decoded)
	}
	return head
}
