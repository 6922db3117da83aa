import type { JSX } from 'preact'
import { lineHeight, type Place } from './place'

interface Props { name: string, arrange: (by: Partial<Place>) => void }

/** Handles that move and resize a panel with the mouse or the keyboard. */
export function Grips({ name, arrange }: Props): JSX.Element {
  const drag = (grows: boolean) => (down: PointerEvent): void => {
    const grip = down.currentTarget as HTMLElement
    const panel = grip.closest<HTMLElement>('.panel')
    const grid = panel?.parentElement
    if (!panel || !grid || down.button !== 0) return
    const column = (grid.clientWidth + 8) / 24
    const { offsetWidth, offsetHeight } = panel
    let [x, y] = [0, 0]
    const move = (e: PointerEvent): void => {
      [x, y] = [Math.round((e.clientX - down.clientX) / column), Math.round((e.clientY - down.clientY) / lineHeight)]
      if (grows) {
        panel.style.width = `${Math.max(column, offsetWidth + x * column)}px`
        panel.style.height = `${Math.max(lineHeight, offsetHeight + y * lineHeight)}px`
      } else panel.style.translate = `${x * column}px ${y * lineHeight}px`
      panel.classList.add('moves')
    }
    const up = (): void => {
      grip.removeEventListener('pointermove', move)
      panel.classList.remove('moves')
      panel.style.width = panel.style.height = panel.style.translate = ''
      if (x !== 0 || y !== 0) arrange(grows ? { width: x, height: y } : { left: x, top: y })
    }
    grip.setPointerCapture(down.pointerId)
    grip.addEventListener('pointermove', move)
    grip.addEventListener('pointerup', up, { once: true })
    grip.addEventListener('pointercancel', up, { once: true })
    down.preventDefault()
  }
  const keys = (e: KeyboardEvent): void => {
    const [x, y] = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }[e.key] ?? []
    if (x === undefined || y === undefined) return
    e.preventDefault()
    arrange(e.shiftKey ? { width: x, height: y } : { left: x, top: y })
  }
  return <>
    <button class="grip" aria-label={`Move ${name} with the arrow keys, or resize it with Shift and the arrow keys`} title="Drag or use the arrow keys to move. Hold Shift with the arrow keys to resize." onPointerDown={drag(false)} onKeyDown={keys}>✥</button>
    <span class="corner" aria-hidden="true" onPointerDown={drag(true)} />
  </>
}
