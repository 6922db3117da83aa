package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// boardServer is a server with the teams shop and bank, behind a proxy that records and delays changes of dashboards.
type boardServer struct {
	t    *testing.T
	s    *strandline
	base string

	gate sync.RWMutex // The changes of browsers wait while it is locked.
	mu   struct {
		sync.Mutex
		changes []string
	}
}

func serveBoards(t *testing.T) *boardServer {
	config := adminConfig()
	tokens := ""
	for _, team := range []string{"shop", "bank"} {
		tokens += fmt.Sprintf(", {name: %s-editor, sha256: %x, role: editor, team: %[1]s}", team, sha256.Sum256([]byte(secret(team))))
	}
	config = strings.Replace(config, "]", tokens+"]", 1) + `teams: [{name: shop, scope: ['{namespace="shop"}']}, {name: bank, scope: ['{namespace="bank"}']}]`
	file := filepath.Join(t.TempDir(), "config.yml")
	write(t, file, config)

	b := &boardServer{t: t, s: serve(t, t.TempDir(), "--config", file)}
	b.base = proxyWith(t, b.s, func(server http.Handler) *http.ServeMux {
		mux := http.NewServeMux()
		for _, pattern := range []string{"PUT /api/v1/dashboards/", "DELETE /api/v1/dashboards/", "DELETE /api/v1/dashboard_versions"} {
			mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
				b.mu.Lock()
				b.mu.changes = append(b.mu.changes, r.Method)
				b.mu.Unlock()

				b.gate.RLock()
				defer b.gate.RUnlock()
				server.ServeHTTP(w, r)
			})
		}
		return mux
	})
	return b
}

// delay holds the changes of browsers until release is called.
func (b *boardServer) delay() (release func()) {
	b.gate.Lock()
	release = sync.OnceFunc(b.gate.Unlock)
	b.t.Cleanup(release)
	return release
}

// takeChanges returns the methods of the changes that browsers have requested since the last call.
func (b *boardServer) takeChanges() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	changes := strings.Join(b.mu.changes, " ")
	b.mu.changes = nil
	return changes
}

// request calls the API as the admin, and requires a status.
func (b *boardServer) request(status int, method, path, body string) string {
	b.t.Helper()
	return rulerClient{t: b.t, s: b.s, token: secret("admin")}.send(status, method, "/api/v1/"+path, body)
}

// replace saves a dashboard of the team shop over its current version, like a colleague.
func (b *boardServer) replace(id, text string) {
	b.t.Helper()
	var current struct{ Data struct{ Version string } }
	path := "dashboards/" + id + "?team=shop"
	require.NoError(b.t, json.Unmarshal([]byte(b.request(200, "GET", path, "")), &current))
	b.request(200, "PUT", path+"&version="+current.Data.Version, text)
}

const (
	editorOpen    = `!!document.querySelector('.editbar')`
	editorClosed  = `!document.querySelector('.editbar') && !!document.querySelector('.start-editing')`
	boardQuestion = `!!document.querySelector('dialog.confirm[open]')`
	boardList     = `!!document.querySelector('.dashboards li')`
)

func (p *tab) retitleBoard(title string) {
	p.t.Helper()
	p.click(".editbar label .what", "Dashboard title")
	p.retype(title)
	p.awaitText("h1", title)
}

// confirmBoardAction double-clicks a button that asks first, and then the confirmation. done is the effect.
func (p *tab) confirmBoardAction(selector, text, done string) {
	p.t.Helper()
	p.doubleClick(selector, text, boardQuestion)
	p.doubleClick("dialog.confirm button", text, done)
}

// TestDashboardActions double-clicks the actions of the dashboard pages, during slow saves and while a colleague changes the same dashboard.
//
//tier:browser
func TestDashboardActions(t *testing.T) {
	t.Parallel()
	b := serveBoards(t)
	shop := newSignedOutTab(t)
	shop.resize(1280, 900)
	shop.open(b.base + "/dashboards")
	shop.signIn("", secret("shop"))

	checkSlowSave(b, shop)
	checkSaveConflicts(b, shop)
	checkDeleteConflicts(b, shop)
	checkRecentlyDeleted(b, shop)
	require.Empty(t, shop.read(`faults.join()`))
}

func checkSlowSave(b *boardServer, p *tab) {
	t := b.t
	p.doubleClick("button", "New dashboard", editorOpen)
	p.retitleBoard("First")
	for i := range 2 {
		p.doubleClick(".editbar button", "Add row", fmt.Sprint(`document.querySelectorAll('.band').length === `, i+1))
	}
	p.doubleClick(".band button", "Delete row", `document.querySelectorAll('.band').length === 1`)

	// The draft is reachable from the list, and the tab warns even there.
	p.click("h1 a", "Dashboards")
	p.await("the list", boardList)
	p.reload()
	require.Equal(t, 1, p.unloadWarnings)
	p.click(".unsaved a", "First")

	release := b.delay()
	p.doubleClick(".editbar button", "Save", `document.querySelector('.editbar .primary').ariaBusy === 'true'`)
	p.retitleBoard("Second")
	p.click(".band label .what", "Row title")
	p.ctrlKey("a")
	p.fill("Half")
	release()
	p.awaitText(".editbar", "Your later changes are not saved yet")
	require.Contains(t, b.request(200, "GET", "dashboards?team=shop", ""), `"title":"First"`)

	p.enter(" typed")
	p.doubleClick(".editbar button", "Save", editorClosed)
	p.awaitText("main", "Second", "Half typed")
	require.Equal(t, "PUT PUT", b.takeChanges())
	require.Equal(t, 1, strings.Count(b.request(200, "GET", "dashboards?team=shop", ""), `"stored"`))
	require.Equal(t, "1", p.read(`document.querySelectorAll('.band').length`))

	p.doubleClick("button", "Version history", `!!document.querySelector('.versions li')`)
	p.click("button", "Version history")
	p.doubleClick(".versions button", "View and restore", editorOpen)
	p.retitleBoard("Unwanted")
	p.confirmBoardAction(".editbar button", "Discard changes", editorClosed)
	p.awaitText("h1", "Second")

	// Opening the editor is not a change.
	p.doubleClick(".title button", "Edit", editorOpen)
	p.reload()
	require.Equal(t, 1, p.unloadWarnings)
	p.doubleClick(".editbar button", "Discard changes", editorClosed)

	// Text in a field is one, even before Enter.
	p.click(".title button", "Edit")
	p.click(".editbar label .what", "Dashboard title")
	p.ctrlKey("a")
	p.fill("Pending")
	p.reload()
	require.Equal(t, 2, p.unloadWarnings)
	p.awaitText("h1", "Pending")
	p.confirmBoardAction(".editbar button", "Discard changes", editorClosed)
	require.Empty(t, b.takeChanges())
}

// editOrders opens the editor of a new stored dashboard.
func editOrders(b *boardServer, p *tab, id, params string) {
	b.request(200, "PUT", "dashboards/"+id+"?team=shop"+params, "title: Orders "+id)
	p.open(b.base + "/dashboards?id=" + id)
	p.awaitText("h1", "Orders "+id)
	p.click(".title button", "Edit")
}

func checkSaveConflicts(b *boardServer, p *tab) {
	t := b.t
	editOrders(b, p, "a", "&shared=true")
	p.retitleBoard("Mine")
	b.replace("a", "title: Theirs")
	p.click(".editbar button", "Save")
	p.awaitText(".conflict", "has saved", "Theirs")

	// The choice does not apply to a version that was saved after the message.
	b.replace("a", "title: Later")
	p.doubleClick(".conflict button", "Overwrite with mine", `document.querySelector('.conflict').innerText.includes('Later')`)

	b.request(200, "DELETE", "dashboards/a?team=shop", "")
	p.click(".editbar button", "Save")
	p.awaitText(".conflict", "has deleted")
	p.doubleClick(".conflict button", "Restore with my version", editorClosed)
	require.Regexp(t, `"title":"Mine".*"shared":true`, b.request(200, "GET", "dashboards/a?team=shop", ""))

	p.click(".title button", "Edit")
	p.retitleBoard("Копия")
	b.replace("a", "title: Theirs")
	p.click(".editbar button", "Save")
	p.doubleClick(".conflict button", "Keep both", editorClosed)
	require.Equal(t, 1, strings.Count(b.request(200, "GET", "dashboards?team=shop", ""), "Копия"))
	require.Contains(t, b.request(200, "GET", "dashboards/a?team=shop", ""), "Theirs")
	require.Equal(t, "PUT PUT PUT PUT PUT PUT", b.takeChanges())
}

func checkDeleteConflicts(b *boardServer, p *tab) {
	editOrders(b, p, "b", "&shared=true")
	b.replace("b", "title: Shared orders")
	p.confirmBoardAction(".editbar button", "Delete dashboard", `!!document.querySelector('.conflict')`)
	p.awaitText(".conflict", "was not deleted", "Shared orders")
	p.doubleClick(".conflict button", "Delete their version", boardList)
	b.request(404, "GET", "dashboards/b?team=shop", "")

	editOrders(b, p, "c", "")
	b.request(200, "DELETE", "dashboards/c?team=shop", "")
	p.confirmBoardAction(".editbar button", "Delete dashboard", boardList)
	require.Equal(b.t, "DELETE DELETE DELETE", b.takeChanges())
}

func checkRecentlyDeleted(b *boardServer, shop *tab) {
	t := b.t
	b.request(200, "PUT", "dashboards/c?team=bank", "title: Vault")
	b.request(200, "DELETE", "dashboards/c?team=bank", "")
	const rows = `document.querySelectorAll('.versions li').length`
	shop.click("summary", "Recently deleted")
	shop.await("only the team's own dashboards", rows+` === 2 && !document.body.innerText.includes('Vault')`)

	admin := newTab(t)
	admin.resize(1280, 900)
	admin.open(b.base + "/dashboards")
	admin.click("summary", "Recently deleted")
	admin.awaitText(".versions", "Vault team bank", "Shared orders team shop, shared with all teams")
	row := func(title string) string {
		admin.read(`document.querySelector('#row')?.removeAttribute('id'); ` + elementWithText(".versions li", title) + `.id = 'row'`)
		return "#row > button"
	}
	admin.confirmBoardAction(row("Vault"), "Delete all versions permanently", rows+` === 2`)
	require.Equal(t, "DELETE", b.takeChanges())
	require.Contains(t, b.request(200, "GET", "dashboard_versions?team=shop&dashboard=c", ""), "Orders c", "the same ID in another team")

	admin.doubleClick(row("Shared orders"), "View and restore", editorOpen)
	admin.doubleClick(".editbar button", "Restore this version", editorClosed)
	require.Equal(t, "PUT", b.takeChanges())

	// A wall display of another team shows the restored dashboard, and follows its changes.
	bank := newSignedOutTab(t)
	bank.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": longTimers})
	bank.open(b.base + "/dashboards?id=b&owner=shop&kiosk")
	bank.signIn("", secret("bank"))
	bank.awaitText("h1", "Shared orders")
	b.replace("b", "title: Wall\nrows: [{panels: [{type: number, title: Answer, queries: [{expr: vector(42)}]}]}]")
	bank.await("the saved change", `document.querySelector('h1').innerText.includes('Wall') || (runLongTimers(), false)`)
	bank.awaitNumber("Answer", "42")
	require.Empty(t, admin.read(`faults.join()`)+bank.read(`faults.join()`))
}
