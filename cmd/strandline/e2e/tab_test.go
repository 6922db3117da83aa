package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
)

// tab is a page in a browser, driven by the DevTools protocol.
type tab struct {
	t  *testing.T
	ws *websocket.Conn
	id int

	unloadWarnings int // how often the browser has warned about unsaved work

	cookies func() json.RawMessage // returns the cookies of the tab's browser context
	// sessions has the origins at which the tab has signed in. It is nil if the tab does not sign in automatically.
	sessions map[string]bool
}

// watch notes in a page what it must not do.
const watch = `window.faults = []
addEventListener('error', e => faults.push(e.message))
addEventListener('unhandledrejection', e => faults.push(String(e.reason)))
addEventListener('securitypolicyviolation', e => faults.push(e.violatedDirective + ' ' + e.blockedURI))`

// call sends a command, which must succeed, and returns its result.
func (p *tab) call(method string, params any) json.RawMessage {
	p.t.Helper()
	got, err := p.try(method, params)
	if err != nil {
		p.t.Fatal(err)
	}
	return got
}

// try sends a command and returns its result. It accepts warnings about unsaved work, and ignores other events.
func (p *tab) try(method string, params any) (json.RawMessage, error) {
	p.t.Helper()
	p.id++
	if err := p.ws.WriteJSON(map[string]any{"id": p.id, "method": method, "params": params}); err != nil {
		p.t.Fatal(err)
	}
	if err := p.ws.SetReadDeadline(time.Now().Add(patience)); err != nil {
		p.t.Fatal(err)
	}
	for {
		var answer struct {
			ID     int
			Method string
			Result json.RawMessage
			Error  *struct{ Message string }
		}
		if err := p.ws.ReadJSON(&answer); err != nil {
			p.t.Fatalf("%s: %v", method, err)
		}
		if answer.Method == "Page.javascriptDialogOpening" {
			p.acceptUnloadWarning()
		}
		if answer.ID != p.id {
			continue
		}
		if answer.Error != nil {
			return nil, fmt.Errorf("%s: %s", method, answer.Error.Message)
		}
		return answer.Result, nil
	}
}

// acceptUnloadWarning leaves the page despite its unsaved work. It does not wait for the response, because the warning
// blocks another command.
func (p *tab) acceptUnloadWarning() {
	p.t.Helper()
	p.unloadWarnings++
	accept := map[string]any{"id": 0, "method": "Page.handleJavaScriptDialog", "params": map[string]any{"accept": true}}
	if err := p.ws.WriteJSON(accept); err != nil {
		p.t.Fatal(err)
	}
}

func (p *tab) open(url string) {
	p.t.Helper()
	if p.sessions != nil {
		p.ensureSession(url)
	}
	p.call("Page.navigate", map[string]any{"url": url})

	// A navigation can hang if it starts while a page with a beforeunload listener is being replaced.
	if url == "about:blank" {
		p.await("the blank page", `location.href === 'about:blank'`)
	}
}

// awaitReload calls a function that reloads the page, and waits for the new document. Until then, the old one
// could satisfy a condition or receive input.
func (p *tab) awaitReload(cause func()) {
	p.t.Helper()
	p.read(`window.oldDocument = true`)
	cause()
	p.await("the reloaded page", `!window.oldDocument`)
}

func (p *tab) reload() {
	p.t.Helper()
	p.awaitReload(func() { p.call("Page.reload", nil) })
}

// eval returns what an expression gives in the page, as text; an error if it throws, as it may while
// the page loads.
func (p *tab) eval(js string) (string, error) {
	p.t.Helper()
	var got struct {
		Result           struct{ Value any }
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	result, err := p.try("Runtime.evaluate", map[string]any{"expression": js, "returnByValue": true})
	if err == nil {
		err = json.Unmarshal(result, &got)
	}
	if err != nil {
		return "", err
	}
	if got.ExceptionDetails != nil {
		return "", errors.New(got.ExceptionDetails.Exception.Description)
	}
	return fmt.Sprint(got.Result.Value), nil
}

// await waits until an expression is true in the page.
func (p *tab) await(what, js string) {
	p.t.Helper()
	await(p.t, what, func() error {
		got, err := p.eval(js)
		if err == nil && got != "true" {
			err = unexpectedResult{p, got}
		}
		return err
	})
}

// unexpectedResult is an error that includes the page's text. It reads the text only when it is
// printed, because that is expensive.
type unexpectedResult struct {
	p   *tab
	got string
}

func (e unexpectedResult) Error() string {
	text, _ := e.p.eval("document.body.innerText")
	return fmt.Sprintf("got %s on the page:\n%s", e.got, text)
}

// read returns what an expression gives, which must not throw.
func (p *tab) read(js string) string {
	p.t.Helper()
	got, err := p.eval(js)
	if err != nil {
		p.t.Fatalf("%s: %v", js, err)
	}
	return got
}

// awaitText waits until an element contains all the strings.
func (p *tab) awaitText(selector string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.await(text, `document.querySelector(`+quote(selector)+`).innerText.includes(`+quote(text)+`)`)
	}
}

// resize sets the size of the viewport.
func (p *tab) resize(width, height int) {
	p.t.Helper()
	p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false})
}

// downloadCSV clicks Download CSV among the elements that match a selector, and returns the lines of the file.
func (p *tab) downloadCSV(selector, name string) (lines []string) {
	p.t.Helper()
	dir := p.t.TempDir()
	p.call("Page.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir})
	p.click(selector, "Download CSV")
	await(p.t, name, func() error {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil && len(text) == 0 {
			err = errors.New("the file is empty")
		}
		lines = strings.Split(strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff")), "\r\n")
		return err
	})
	return lines
}
