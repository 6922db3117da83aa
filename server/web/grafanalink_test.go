package web

import "testing"

func TestGrafanaLinkRedirects(t *testing.T) {
	p := newPage(t)
	for path, want := range map[string]string{
		"/d/shop":  "../dashboards?id=shop",
		"/d/shop/": "../../dashboards?id=shop",
		"/d/aB_1/my-shop?from=now-6h&var-a=1&var-a=2": "../../dashboards?from=now-6h&var-a=1&var-a=2&id=aB_1",
		"/d/-aB1/my-shop": "../../dashboards?id=my-shop",
	} {
		res := get(t, p, path, "")
		if got := string(res.Header.Peek("Location")); res.StatusCode() != 302 || got != want {
			t.Errorf("%s: got %d %q, want a redirect to %q", path, res.StatusCode(), got, want)
		}
	}
	for _, path := range []string{"/d", "/d/", "/d/a/b/c", "/debug/pprof"} {
		if IsGrafanaLink(path) {
			t.Errorf("%s is not a link to a dashboard", path)
		}
	}
}
