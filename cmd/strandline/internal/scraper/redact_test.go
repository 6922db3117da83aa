package scraper

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRedact(t *testing.T) {
	for text, want := range map[string]string{
		"http://host:9100/metrics?module=http_2xx&monkey=1": "",
		"http://host:9100/a@b":                              "",
		"ann@example.org":                                   "",
		"http://ann:hunter2@host:80/x":                      "http://ann:xxxxx@host:80/x",
		"redis://:hunt@er2@host":                            "redis://:xxxxx@host",
		"ann:hunter2@tcp(db:3306)/":                         "ann:xxxxx@tcp(db:3306)/",
		`Get "http://ann:hunter2%40host/metrics": failed`:   `Get "http://ann:xxxxx%40host/metrics": failed`,
		`Get "http://host/?a=1&api_key=hunter2": EOF`:       `Get "http://host/?a=1&api_key=xxxxx": EOF`,
		"http://host/?X-Auth-Token=hunter2&b=2":             "http://host/?X-Auth-Token=xxxxx&b=2",

		"http://host/probe?target=https%3A%2F%2Fann%3Ahunter%212%40site%2Fa": "http://host/probe?target=https%3A%2F%2Fann%3Axxxxx%40site%2Fa",
		"http://host/probe?target=https%3A%2F%2Fsite%3Ftoken%3Dhunter2&m=1":  "http://host/probe?target=https%3A%2F%2Fsite%3Ftoken%3Dxxxxx&m=1",
		"http://host/probe?target=https%3A%2F%2Fsite%3A443%2Fa%40b":          "",
	} {
		if want == "" {
			want = text
		}
		require.Equal(t, want, redact(text))
	}
}
