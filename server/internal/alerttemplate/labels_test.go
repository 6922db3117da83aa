package alerttemplate

import (
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func TestLabelWarnings(t *testing.T) {
	for text, want := range map[string]string{
		`{{ $value }}`:                                              "$value",
		`{{ $value | printf "%.0f" }}`:                              "$value",
		`{{ if gt $value 9.0 }}high{{ end }}`:                       "$value",
		`{{ if $labels.a }}{{ else }}{{$value}}{{end}}`:             "$value",
		`{{ $v := $value }}{{ $v }}`:                                "$value",
		`{{ .Value }}`:                                              ".Value",
		`{{ $.Value }}`:                                             ".Value",
		`{{ $data := . }}{{ humanize $data.Value }}`:                ".Value",
		`{{ define "v" }}{{ .Value }}{{ end }}{{ template "v" . }}`: ".Value",
		`{{ range query "up" }}{{ .Labels.job }}{{ end }}`:          "query",
		`{{ ("up" | query | first).Value }}`:                        "query",
		`{{ now }}`:                                                 "now",

		`$value`: "",
		`{{ $labels.value }} {{ $labels.Value }}`:      "",
		`{{ .Labels.query }} $value`:                   "",
		`{{ "$value" }}{{/* .Value */}}`:               "",
		`{{ define "v" }}a{{ end }}{{ template "v" }}`: "",
		`{{ $value`: "",
	} {
		warnings := LabelWarnings("Full", labels.FromStrings("size", text))
		if want == "" {
			require.Empty(t, warnings, text)
			continue
		}
		require.Len(t, warnings, 1, text)
		require.Contains(t, warnings[0], `the label "size" of the alert "Full" uses `+want+";", text)
	}
}
