package e2e

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"golang.org/x/crypto/bcrypt"
)

// passwords writes a file of settings with a user for each role, who has its name, and a token of each.
func passwords(t *testing.T, file, password string) {
	t.Helper()
	users, tokens := "users:\n", "tokens:\n"
	for _, role := range []string{"read", "write", "admin"} {
		hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		sum := sha256.Sum256([]byte(secret(role)))
		users += fmt.Sprintf("- {name: %s, password-hash: %q, role: %[1]s}\n", role, hash)
		tokens += fmt.Sprintf("- {name: the token %s, sha256: %s, role: %[1]s}\n", role, hex.EncodeToString(sum[:]))
	}
	if err := os.WriteFile(file, []byte(users+tokens), 0o600); err != nil {
		t.Fatal(err)
	}
}

const (
	asked  = `document.querySelector('.signin') !== null && document.activeElement.name === 'username'`
	shown  = `document.querySelector('.signin') === null && ` + state + ` === 'live' && document.querySelector('.legend tbody').innerText.includes('7')`
	person = `document.querySelector('.person').innerText`
)

// signIn fills in the form as people do who use no mouse.
func (p *tab) signIn(name, password string) {
	p.t.Helper()
	p.await("the question", asked)
	p.ctrlKey("a")
	p.fill(name)
	p.press("Tab", 9, "")
	p.enter(password)
}

// signOut waits until the page has reloaded. The old page can show the sign-in form before the cookie is removed,
// because the server closes the live connection first.
func (p *tab) signOut() {
	p.t.Helper()
	p.awaitReload(func() { p.clickAndConfirm(".person button", "Sign out") })
	p.await("a URL without the user's queries", `location.search === ''`)
}

// status asks the server as the page's scripts do.
func (p *tab) status(method, path string) string {
	p.t.Helper()
	p.read(`window.got = ''; fetch(new URL('api/v1/` + path + `', document.querySelector('.brand').href), {method: '` + method + `', headers: {'X-Requested-With': 'x'}}).then(r => window.got = String(r.status)); ''`)
	p.await("an answer", `window.got !== ''`)
	return p.read(`window.got`)
}

// TestSignIn: people of each role sign in on the page, stay so when it is loaded anew and while the
// server starts again, are asked again once the password changes, which hides their data, and sign out permanently.
//
//tier:browser
func TestSignIn(t *testing.T) {
	t.Parallel()
	file, addr, dir := filepath.Join(t.TempDir(), "config.yml"), freeAddr(t), t.TempDir()
	passwords(t, file, "pässword")
	s := serveAt(t, addr, dir, "--config", file)
	p := newSignedOutTab(t)
	p.open(s.base + "/graph?g0.expr=vector(7)")
	p.await("the question", asked)
	if got := p.read(`performance.getEntriesByType('resource').filter(e => e.name.includes('/api/') && !e.name.includes('/session')).length`); got != "0" {
		t.Errorf("the page asked %s times in vain", got)
	}
	p.signIn("read", "wrong")
	p.await("the refusal", `document.querySelector('.signin .error').innerText.includes('Invalid username or password')`)
	p.read(`document.querySelector('.signin input').focus()`)
	p.signIn("write", "pässword")
	p.await("the role", `document.querySelector('.signin .error').innerText.includes('requires the read role')`)
	p.read(`document.querySelector('.signin input').focus()`)
	p.signIn("read", "pässword")
	p.await("live data", shown)
	if got := p.read(person); !strings.HasPrefix(got, "Signed in as read (read).") || p.read(`document.cookie`) != "" {
		t.Errorf("signed in is %q; scripts see %q", got, p.read(`document.cookie`))
	}
	if got := p.status("POST", "admin/backup"); got != "403" {
		t.Errorf("a reader asks for a backup: %s", got)
	}
	p.reload()
	p.await("live data again", shown)

	s.kill(t)
	p.await("word of the break", state+`.startsWith('reconnecting')`)
	s = serveAt(t, addr, dir, "--config", file)
	p.await("live data after the restart", shown)

	passwords(t, file, "other")
	s.signal(syscall.SIGHUP)
	p.await("only the sign-in form", asked+` && document.querySelector('.legend') === null`)
	p.signIn("read", "other")
	p.await("live data with the new password", shown)

	cookie := p.cookie()
	if got := replay(t, s.base, cookie); got != 200 {
		t.Fatalf("the cookie is not what counts: %d", got)
	}
	graph := p.read(`location.href`)
	p.signOut()
	p.await("nothing but the question", asked+` && document.querySelector('.legend') === null`)
	if got := replay(t, s.base, cookie); got != 401 {
		t.Errorf("the cookie after signing out: %d", got)
	}
	p.open(graph)
	p.signIn("", secret("admin"))
	p.await("live data by a token", shown)
	if got := p.read(person); !strings.HasPrefix(got, "Signed in as the token admin (admin).") {
		t.Errorf("signed in is %q", got)
	}
	if got := p.status("POST", "admin/backup"); got == "403" || got == "401" {
		t.Errorf("an admin asks for a backup: %s", got)
	}
	if got := p.read(`faults.join()`); got != "" {
		t.Errorf("the page did what it must not: %s", got)
	}
}

// TestPageSignOutWithoutQuorum receives the response of a server that removes the cookie but cannot revoke the session.
//
//tier:browser
func TestPageSignOutWithoutQuorum(t *testing.T) {
	t.Parallel()
	base := proxyWith(t, serve(t, t.TempDir(), withAdmin(t)...), func(server http.Handler) *http.ServeMux {
		mux := http.NewServeMux()
		mux.HandleFunc("DELETE /api/v1/session", func(w http.ResponseWriter, r *http.Request) {
			response := httptest.NewRecorder()
			server.ServeHTTP(response, r)
			w.Header()["Set-Cookie"] = response.Header()["Set-Cookie"]
			http.Error(w, `{"status": "error", "error": "not revoked"}`, http.StatusServiceUnavailable)
		})
		return mux
	})
	p := newTab(t)
	p.open(base + "/graph?g0.expr=vector(7)")
	p.await("live data", shown)
	p.clickAndConfirm(".person button", "Sign out")
	p.await("a warning, and no data", `document.querySelector('.signin').innerText.includes('not revoked') && document.querySelector('.legend') === null`)
}

// cookie returns what the browser sends to the server's API.
func (p *tab) cookie() string {
	p.t.Helper()
	var got struct {
		Cookies []struct{ Name, Value string }
	}
	if err := json.Unmarshal(p.cookies(), &got); err != nil || len(got.Cookies) != 1 {
		p.t.Fatalf("got %+v, %v", got, err)
	}
	return got.Cookies[0].Name + "=" + got.Cookies[0].Value
}

// replay asks with a cookie as the page does.
func replay(t *testing.T, base, cookie string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/api/v1/status/buildinfo", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Cookie", cookie)
	req.Header.Set("X-Requested-With", "x")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close() // nothing of it is read
	return res.StatusCode
}

// change signs in with a token, if there is one, or out.
func change(t *testing.T, base, method, cookie, token string) (answered string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, base+"/api/v1/session", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Origin": {base}, "Cookie": {cookie}, "Authorization": {"Bearer " + token}}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close() // nothing of it is read
	if res.StatusCode != http.StatusOK {
		t.Fatalf("%s at %s: %s", method, base, res.Status)
	}
	answered, _, _ = strings.Cut(res.Header.Get("Set-Cookie"), ";")
	return answered
}

// TestSignInAtEveryNode: a session counts at all nodes, and at none after it was ended at one, whose
// live connections go too. Each node goes by its own settings. Who comes when most nodes are down is let in.
func TestSignInAtEveryNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	settings := func(name string) string { return filepath.Join(dir, name+".yml") }
	for _, name := range []string{"n1", "n2", "n3"} {
		passwords(t, settings(name), "pw")
	}
	c := newTrio(t, func(name string) []string { return []string{"--config", settings(name)} })
	expect := func(cookie string, want ...int) {
		t.Helper()
		await(t, fmt.Sprint(want), func() error {
			var got []int
			for i := range want {
				got = append(got, replay(t, c.nodes[i].base, cookie))
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("got %v", got)
			}
			return nil
		})
	}
	first := change(t, c.nodes[0].base, http.MethodPost, "", secret("read"))
	expect(first, 200, 200, 200)
	second := change(t, c.nodes[1].base, http.MethodPost, "", secret("admin"))
	if got := replay(t, c.nodes[2].base, second); got != 200 {
		t.Errorf("another node, at once: got %d", got)
	}
	ws, _, err := websocket.DefaultDialer.DialContext(t.Context(), "ws"+strings.TrimPrefix(c.nodes[2].base, "http")+"/api/v1/live", http.Header{"Origin": {c.nodes[2].base}, "Cookie": {first}})
	if err != nil {
		t.Fatal(err)
	}
	defer ws.Close()
	change(t, c.nodes[1].base, http.MethodDelete, first, "")
	expect(first, 401, 401, 401)
	if err := ws.SetReadDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	for err == nil {
		_, _, err = ws.ReadMessage()
	}
	if !websocket.IsCloseError(err, websocket.ClosePolicyViolation) {
		t.Errorf("the live connection ended with %v", err)
	}
	if err := os.WriteFile(settings("n2"), []byte("users: []\ntokens: [{name: other, sha256: "+strings.Repeat("0", 64)+", role: read}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.nodes[1].signal(syscall.SIGHUP)
	expect(second, 200, 401, 200)
	c.nodes[1].kill(t)
	c.nodes[2].kill(t)
	expect(second, 200)
	expect(change(t, c.nodes[0].base, http.MethodPost, "", secret("read")), 200)
}

// TestSessionIsNoneOfOthers: a page from another port of the host, for which the browser sends the same
// cookies, follows live queries with a token of its own if live-origins lets it, and never as who is signed in.
//
//tier:browser
func TestSessionIsNoneOfOthers(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.yml")
	passwords(t, file, "pw")
	s := serve(t, t.TempDir(), "--config", file, "--live-origins", "*")
	p := newSignedOutTab(t)
	p.open(s.base + "/graph?g0.expr=vector(7)")
	p.signIn("admin", "pw")
	p.await("live data", shown)
	var sent atomic.Int32 // cookies that came to the other port
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent.Add(int32(len(r.Cookies())))
		w.Header().Set("Content-Type", "text/html")
	}))
	t.Cleanup(other.Close)
	p.open(other.URL + "/api/v1/x")
	p.await("the other page", `location.href === '`+other.URL+`/api/v1/x' && document.readyState === 'complete'`)
	for protocol, want := range map[string]string{"": "refused", ", 'bearer.' + btoa('" + secret("read") + "').replaceAll('=', '')": "open"} {
		p.read(`window.got = ''; window.ws = new WebSocket('` + strings.Replace(s.base, "http", "ws", 1) + `/api/v1/live', ['strandline.v1'` + protocol + `])
			ws.onopen = () => got = 'open'; ws.onerror = () => got = 'refused'; ''`)
		p.await("an answer", `got !== ''`)
		if got := p.read(`got`); got != want {
			t.Errorf("with %q: %s", protocol, got)
		}
	}
	if sent.Load() == 0 {
		t.Error("the browser keeps the cookie from other ports by itself")
	}
}
