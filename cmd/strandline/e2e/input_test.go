package e2e

import (
	"encoding/json"
	"errors"
	"strings"
	"time"
)

// press presses and releases a key. code is its virtual key code, and text is what it types, if anything.
func (p *tab) press(key string, code int, text string) {
	p.t.Helper()
	p.keystroke(map[string]any{"key": key, "code": key, "windowsVirtualKeyCode": code, "text": text})
}

// ctrlKey presses Ctrl and a letter.
func (p *tab) ctrlKey(letter string) {
	p.t.Helper()
	p.keystroke(map[string]any{"key": letter, "modifiers": 2, "windowsVirtualKeyCode": strings.ToUpper(letter)[0]})
}

func (p *tab) keystroke(event map[string]any) {
	p.t.Helper()
	for _, kind := range []string{"keyDown", "keyUp"} {
		event["type"] = kind
		p.call("Input.dispatchKeyEvent", event)
	}
}

// keyInterval is the minimum time from one keystroke to the next.
const keyInterval = 15 * time.Millisecond

// fill types text into the focused element key by key, with pauses, so that key handlers and
// autocompletion run as they do for a person.
func (p *tab) fill(text string) {
	p.t.Helper()
	for _, r := range text {
		next := time.After(keyInterval)
		p.press(string(r), 0, string(r))
		<-next
	}
}

// enter types text into the focused element and presses Enter.
func (p *tab) enter(text string) {
	p.t.Helper()
	p.fill(text)
	p.press("Enter", 13, "\r")
}

// retype replaces the text of the focused field and presses Enter.
func (p *tab) retype(text string) {
	p.t.Helper()
	p.ctrlKey("a")
	p.enter(text)
}

// paste inserts text into the focused element without keystrokes.
func (p *tab) paste(text string) {
	p.t.Helper()
	p.call("Input.insertText", map[string]any{"text": text})
}

// editAll focuses a query editor and selects its text.
func (p *tab) editAll(editor string) {
	p.t.Helper()
	p.await("the editor", `document.querySelector(`+quote(editor)+`).focus(); true`)
	p.ctrlKey("a")
	p.await("the selection", `document.getSelection().toString().trim() === document.querySelector(`+quote(editor)+`).innerText.trim()`)
}

// elementWithText returns an expression for the first element that matches a selector and contains a text.
func elementWithText(selector, text string) string {
	return `[...document.querySelectorAll(` + quote(selector) + `)].find(x => x.innerText.includes(` + quote(text) + `))`
}

// prepareClick is a function that returns the position of the element that find returns. Until the
// element has been clicked, clickPending is true and the page receives no button events for other elements.
const prepareClick = `(find => {
	const element = find()
	if (!element) throw Error('no such element on the page:\n' + document.body.innerText)
	window.clickGuard?.abort()
	window.clickGuard = new AbortController()
	window.clickPending = true
	for (const type of ['pointerdown', 'mousedown', 'pointerup', 'mouseup', 'click']) addEventListener(type, e => {
		if (!element.contains(e.target)) {
			e.preventDefault()
			e.stopImmediatePropagation()
		} else if (type === 'click') {
			clickPending = false
			clickGuard.abort()
		}
	}, { capture: true, signal: clickGuard.signal })
	const center = () => { const r = element.getBoundingClientRect(); return { x: r.x + r.width / 2, y: r.y + r.height / 2 } }
	if (!element.contains(document.elementFromPoint(center().x, center().y))) element.scrollIntoView({ block: 'center' })
	return JSON.stringify(center())
})`

// click clicks the first element that matches a selector and contains a text, with the mouse. It waits
// for the element, and tries again if the layout shifts before the click arrives.
func (p *tab) click(selector, text string) {
	p.t.Helper()
	await(p.t, "a click on "+selector+" "+text, func() error {
		position, err := p.eval(prepareClick + `(() => ` + elementWithText(selector, text) + `)`)
		if err != nil {
			return err
		}
		var at struct{ X, Y float64 }
		if err := json.Unmarshal([]byte(position), &at); err != nil {
			return err
		}
		for _, kind := range []string{"mouseMoved", "mousePressed", "mouseReleased"} {
			p.call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1})
		}
		// A click that loads another page can make this evaluation fail.
		if pending, _ := p.eval(`window.clickPending`); pending == "true" {
			return errors.New("the element is covered, disabled or moving")
		}
		return nil
	})
}

// doubleClick clicks an element, waits until a condition is true, and sends the second click of a double click to the
// same position. The condition describes the worst moment for it, such as when the next row has taken that place.
func (p *tab) doubleClick(selector, text, between string) {
	p.t.Helper()
	p.read(`addEventListener('pointerup', e => window.clickedAt = JSON.stringify({ x: e.clientX, y: e.clientY }), true)`)
	p.click(selector, text)
	p.await("the effect of the first click", between)

	var at struct{ X, Y float64 }
	if err := json.Unmarshal([]byte(p.read(`clickedAt`)), &at); err != nil {
		p.t.Fatal(err)
	}
	for _, kind := range []string{"mousePressed", "mouseReleased"} {
		p.call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left", "clickCount": 2})
	}
}
