import type uPlot from 'uplot'

const minDrag = 16 // pixels; a tap often moves a little

/** Lets a finger select a time range, as the mouse does. uPlot handles only mouse events. Vertical drags still scroll the page. */
export function selectByTouch(u: uPlot): void {
  let start: { pointer: number, x: number } | null = null
  const xOf = (e: PointerEvent): number => Math.min(Math.max(e.clientX - u.over.getBoundingClientRect().left, 0), u.over.clientWidth)

  const select = (e: PointerEvent, isFinal: boolean): void => {
    if (start?.pointer !== e.pointerId) return
    const distance = Math.abs(xOf(e) - start.x)
    u.setSelect({ left: Math.min(xOf(e), start.x), top: 0, width: distance < minDrag ? 0 : distance, height: u.over.clientHeight }, isFinal)
    if (isFinal) start = null
  }
  const cancel = (): void => {
    if (start) u.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false)
    start = null
  }

  u.over.addEventListener('pointerdown', e => {
    cancel() // a second finger starts a pinch
    if (e.pointerType === 'touch' && e.isPrimary) start = { pointer: e.pointerId, x: xOf(e) }
  })
  u.over.addEventListener('pointermove', e => select(e, false))
  u.over.addEventListener('pointerup', e => select(e, true))
  u.over.addEventListener('pointercancel', cancel)
}
