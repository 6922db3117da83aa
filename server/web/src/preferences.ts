/** What a user prefers in this browser; it is none of what a link holds. */
export interface Preferences {
  theme: '' | 'light' | 'dark' // '': as the system has it
  zone: string // an IANA name; '': the browser's time zone
}

const key = 'strandline'

/** Reports whether the browser knows a time zone name. */
export function isZone(timeZone: string): boolean {
  try {
    return Boolean(new Intl.DateTimeFormat('en', { timeZone }))
  } catch {
    return false
  }
}

function stored(): Preferences {
  try {
    const { theme = '', zone = '' } = JSON.parse(localStorage.getItem(key) ?? '{}') as Partial<Preferences>
    return { theme, zone: zone !== '' && isZone(zone) ? zone : '' }
  } catch { // storage is off, or somebody else's
    return { theme: '', zone: '' }
  }
}

let current = stored()

export const preferences = (): Preferences => current

export function prefer(p: Preferences): void {
  current = p
  try {
    localStorage.setItem(key, JSON.stringify(p))
  } catch { /* it lasts until the page is left */ }
  apply(p)
}

/** The style sheet's colours follow the scheme. */
export function apply(p: Preferences): void {
  document.documentElement.dataset.theme = p.theme
}
