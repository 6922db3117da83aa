package main

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBackfillRejectsInvalidFlags(t *testing.T) {
	for flag, want := range map[string]string{"--format=xml": `got "xml"`, "--start=1month": `"1month" is not a duration such as 30d`} {
		cmd := newBackfill()
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		cmd.SetArgs([]string{"--rule=a", "--server=", flag})
		require.ErrorContains(t, cmd.Execute(), want)
	}
}
