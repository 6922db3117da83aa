package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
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
}

// watch notes in a page what it must not do.
const watch = `window.faults = []
addEventListener('error', e => faults.push(e.message))
addEventListener('unhandledrejection', e => faults.push(String(e.reason)))
addEventListener('securitypolicyviolation', e => faults.push(e.violatedDirective + ' ' + e.blockedURI))`

// newTab starts a browser with an empty page.
func newTab(t *testing.T) *tab {
	t.Helper()
	chromium := need(t, "apt-get install chromium", func() (string, error) { return exec.LookPath("chromium") })
	profile := browse(t, chromium, "about:blank")
	p := &tab{t: t}
	await(t, "the browser's page", func() error {
		b, err := os.ReadFile(filepath.Join(profile, "DevToolsActivePort"))
		if err != nil {
			return err
		}
		port, _, _ := strings.Cut(string(b), "\n")
		var pages []struct {
			Type string
			URL  string `json:"webSocketDebuggerUrl"`
		}
		list, err := get(t.Context(), "http://127.0.0.1:"+port+"/json/list")
		if err == nil {
			err = json.Unmarshal([]byte(list), &pages)
		}
		if err != nil {
			return err
		}
		for _, page := range pages {
			if page.Type == "page" {
				p.ws, _, err = websocket.DefaultDialer.DialContext(t.Context(), page.URL, nil)
				return err
			}
		}
		return errors.New("there is none")
	})
	t.Cleanup(func() { _ = p.ws.Close() })
	p.call("Page.enable", nil)
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": watch})
	return p
}

// call sends a command, which must succeed, and returns its result.
func (p *tab) call(method string, params any) json.RawMessage {
	p.t.Helper()
	got, err := p.try(method, params)
	if err != nil {
		p.t.Fatal(err)
	}
	return got
}

// try sends a command and returns its result; events that come meanwhile are of no interest.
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
			Result json.RawMessage
			Error  *struct{ Message string }
		}
		if err := p.ws.ReadJSON(&answer); err != nil {
			p.t.Fatalf("%s: %v", method, err)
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

func (p *tab) open(url string) {
	p.t.Helper()
	p.call("Page.navigate", map[string]any{"url": url})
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
			text, _ := p.eval("document.body.innerText")
			err = fmt.Errorf("got %s on the page:\n%s", got, text)
		}
		return err
	})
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

// enter types into what has the focus, and presses Enter.
func (p *tab) enter(text string) {
	p.t.Helper()
	p.fill(text)
	p.press("Enter", 13, "\r")
}

// keyPause is the time between two keystrokes.
const keyPause = 15 * time.Millisecond

// fill types text into the focused element key by key, with pauses, so that key handlers and
// autocompletion run as they do for a person.
func (p *tab) fill(text string) {
	p.t.Helper()
	for _, r := range text {
		p.press(string(r), 0, string(r))
		time.Sleep(keyPause)
	}
}

// press presses a key, which has a number and perhaps a character.
func (p *tab) press(key string, number int, text string) {
	p.t.Helper()
	event := map[string]any{"type": "keyDown", "key": key, "code": key, "windowsVirtualKeyCode": number, "text": text}
	p.call("Input.dispatchKeyEvent", event)
	event["type"] = "keyUp"
	p.call("Input.dispatchKeyEvent", event)
}

// editAll selects all that is in an editor for queries, by its own key: it learns of other
// selections only later.
func (p *tab) editAll(editor string) {
	p.t.Helper()
	p.read(`{ const e = document.querySelector(` + quote(editor) + `); e.focus()
		e.dispatchEvent(new KeyboardEvent('keydown', { key: 'a', keyCode: 65, ctrlKey: true, bubbles: true, cancelable: true })) }`)
	p.await("the selection", `document.getSelection().toString().trim() === document.querySelector(`+quote(editor)+`).innerText.trim()`)
}
