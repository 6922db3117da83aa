package redact

import (
	"errors"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// check compares the results of f. An empty expectation means that the text is unchanged.
func check(t *testing.T, f func(string) string, cases map[string]string) {
	for text, want := range cases {
		if want == "" {
			want = text
		}
		require.Equal(t, want, f(text))
		require.Equal(t, want, f(want), "redacted twice")
	}
}

func TestValue(t *testing.T) {
	check(t, Value, map[string]string{
		"host:9100":       "",
		"ann@example.org": "",
		"/data/a@b":       "",
		"http://host:9100/probe?module=http_2xx&target=https%3A%2F%2Fsite%2Fa": "",

		"http://host/?jwt=hunter2&module=a&hunter2": "http://host/?jwt=xxxxx&module=a&xxxxx",
		"http://host/?any=hunter 2%zz":              "http://host/?xxxxx",
		"http://ann:hun/ter2@host:80/x":             "http://xxxxx@host:80/x",
		"https://hunter2@host":                      "https://xxxxx@host",
		"redis://:hunt@er 2@host":                   "redis://xxxxx@host",
		"http://ann:hun?ter2@host":                  "http://xxxxx",
		"http://host/?a=hun@ter2":                   "http://xxxxx",
		"http://ann:hunter2%40host/?target=a%40b":   "http://xxxxx%40host/?target=a%40b",
		"ann:hunter2@tcp(db:3306)/":                 "xxxxx@tcp(db:3306)/",
		"ann/hunter2@db:1521/x":                     "xxxxx@db:1521/x",
		"host=db password='hunter 2'":               "host=xxxxx",
		"sqlserver://db;pwd=hunter2":                "sqlserver://db;pwd=xxxxx",

		"http://host/?target=https%3A%2F%2Fann%3Ahun%2Fter2%40site%3Fa%3Dhunter2": "http://host/?target=https%3A%2F%2Fxxxxx%40site%3Fa%3Dxxxxx",
	})
}

func TestText(t *testing.T) {
	check(t, Text, map[string]string{
		`rule {job="a"} of n1=host:1 in example.org/x@v1/f.go:12 failed?`:     "",
		`invalid selector "up{job=\"a\",path=~\"/b?\"}"`:                      "",
		`rule "sum(up) == 0" of {tags="env=prod",path=~"(a|b)?c"}`:            "",
		`"telegraf=influx" in "/data/env=prod/a.yml" or s3://bucket/env=prod`: "",

		`parse "http://ann:hun/ter2@host": invalid port ":hun" after host`: `parse "http://xxxxx@host": invalid port "xxxxx" after host`,
		`"Server=db;Pwd=hunter2", "db:6379,password=hunter2"`:              `"Server=xxxxx", "db:6379,password=xxxxx"`,
		`"host=db,password=hunter2"`:                                       `"host=xxxxx"`,
		`"up{a=\"http://ann:hunter2@b\",c=\"d\"}"`:                         `"up{a=\"http://xxxxx@b\",c=\"d\"}"`,
		`"${1}?a=hunter2", "host/?hunter2"`:                                `"${1}?a=xxxxx", "host/?xxxxx"`,

		`Get "http://host/?a=hunter2": EOF`:                `Get "http://host/?a=xxxxx": EOF`,
		`"host=db/1 pwd=\"hunter 2\"" is not a valid name`: `"host=xxxxx" is not a valid name`,
		"from http://a:hun/ter2@b to c:hunter2@d failed":   "from http://xxxxx@b to xxxxx@d failed",
	})
}

func TestLogs(t *testing.T) {
	const address = "http://host/?a=hunter2"
	var out strings.Builder
	log := slog.New(Logs(slog.NewTextHandler(&out, nil)))
	log.With("target", address).WithGroup("g").Info(address, "err", errors.New(address), "query", "a:b@100", slog.Group("h", "url", address))
	require.Equal(t, 4, strings.Count(out.String(), "http://host/?a=xxxxx"), out.String())
	require.Contains(t, out.String(), "g.query=a:b@100")
}

func FuzzValue(f *testing.F) {
	f.Add("/")
	f.Add(`?@" &%40`)
	f.Fuzz(func(t *testing.T, part string) {
		secret := "hunter2" + part + "hunter2"
		require.NotContains(t, Value("http://ann:"+secret+"@host/"), "hunter2")
		require.NotContains(t, Text("GET http://host/?a="+url.QueryEscape(secret)+" failed"), "hunter2")
		Text(part)
	})
}
