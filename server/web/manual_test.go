package web

import "testing"

func TestManualAliasRedirects(t *testing.T) {
	p := newPage(t)
	for _, c := range []struct {
		path     string
		status   int
		location string
	}{
		{"/manual?page=settings&at=reload", 302, "manual?page=configuration&at=reload"},
		{"/manual?page=pair", 302, "manual?page=ingestion&at=ha-deduplication"},
		{"/manual?page=scaling&at=zones", 302, "manual?page=cluster&at=zones"},
		{"/manual?page=troubleshooting", 302, "manual?page=errors"},
		{"/manual?page=configuration", 200, ""},
		{"/manual", 200, ""},
		{"/dashboards?page=settings", 200, ""},
	} {
		res := get(t, p, c.path, "")
		if got := string(res.Header.Peek("Location")); res.StatusCode() != c.status || got != c.location {
			t.Errorf("%s: got %d %q, want %d %q", c.path, res.StatusCode(), got, c.status, c.location)
		}
	}
}
