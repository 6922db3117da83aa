const controls = 'button, a, summary, label, input[type=checkbox], [role=button], [role=option]'

// Controls that are meant to be clicked several times in a row, and that stay in place.
const repeatable = '[data-repeatable], [aria-pressed], [aria-expanded], header button, th button, summary, label:not(.button), input'

const doubleTapTime = 400 // ms
const doubleTapDistance = 24 // px

/** Reports whether two taps are a double tap. Not all touch browsers count them in the detail of the event. */
function isDoubleTap(first: PointerEvent, second: PointerEvent): boolean {
  const distance = Math.hypot(second.clientX - first.clientX, second.clientY - first.clientY)
  return second.pointerType === 'touch' && second.timeStamp - first.timeStamp < doubleTapTime && distance < doubleTapDistance
}

/**
 * Discards the second click of a double click on any button or link of the page, and the repeats of a held Enter key. The first
 * click can remove its row or replace its button, and the second would hit whatever has taken that place.
 *
 * A button that users click in quick succession, such as Undo in an editor, needs the attribute data-repeatable.
 */
export function ignoreRepeatedClicks(): void {
  let previous: { click: PointerEvent, control: Element | null } | null = null

  addEventListener('click', click => {
    if (click.detail === 0) return // from the keyboard or a script

    const control = (click.target as Element).closest(controls)
    // A label forwards its click to its input, with the same time.
    if (previous?.click.timeStamp === click.timeStamp && !previous.click.defaultPrevented) return

    const isRepeat = click.detail > 1 || previous !== null && isDoubleTap(previous.click, click)
    const isIntended = control === previous?.control && control?.matches(repeatable) === true
    previous = { click, control: isRepeat && previous ? previous.control : control }
    if (!control || !isRepeat || isIntended) return

    click.preventDefault()
    click.stopImmediatePropagation()
  }, { capture: true })

  // The discarded click would still move the focus to the button of the next row, or away from Cancel.
  addEventListener('mousedown', e => {
    if (e.detail > 1 && (e.target as Element).closest('button, dialog.confirm')) e.preventDefault()
  }, { capture: true })

  addEventListener('keydown', e => {
    const target = e.target as Element
    if (e.repeat && e.key === 'Enter' && target.matches('button, a, input') && !target.matches('[data-repeatable], header button')) e.preventDefault()
  }, { capture: true })
}
