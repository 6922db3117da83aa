import { anchor } from './format'
import type { Server } from './server'

/** A page of the user's manual, in Markdown. */
export interface ManualPage { name: string, title: string, text: string, group?: string }

/** A section of the manual that matches a search. heading is empty for the introduction of a page. */
export interface ManualHit { page: string, title: string, heading: string, anchor: string, excerpt: string }

/** A setting and its description. at is the anchor of its section on the configuration page. */
export interface Setting { name: string, at: string, text: string }

export async function readManual(server: Server): Promise<ManualPage[]> {
  const all = await server.ask('manual') as Omit<ManualPage, 'title'>[]
  return all.map(p => ({ ...p, title: p.text.split('\n', 1)[0]?.replace(/^# /, '') ?? p.name }))
}

/** Groups the pages by task, in the server's order. A node of an earlier release reports no groups. */
export function groupsOf(pages: ManualPage[]): { title: string, pages: ManualPage[] }[] {
  return [...new Set(pages.map(p => p.group))].map(group => ({ title: group ?? 'Pages', pages: pages.filter(p => p.group === group) }))
}

/** Returns the relative URL of a manual page and anchor. Pass string literals, so that TestWebUILinksToManual can check them. */
export const manualLink = (page: string, at = ''): string => `manual?page=${page}${at === '' ? '' : `&at=${encodeURIComponent(at)}`}`

const codeBlock = /^ *```.*\n[^]*?^ *```.*$/gm

/** Returns the settings that the configuration page lists. */
export function settingsOf(pages: Pick<ManualPage, 'name' | 'text'>[]): Setting[] {
  const page = pages.find(p => p.name === 'configuration')?.text ?? ''
  // Comments in code blocks look like headings. A list item that is wrapped counts as one line.
  const lines = page.replace(codeBlock, '').replace(/\n {2,}(?=\S)/g, ' ').split('\n')

  const found: Setting[] = []
  let at = ''
  for (const line of lines.slice(1)) {
    const heading = /^#+ (.*)/.exec(line)?.[1]
    const [, name, text = ''] = /^- `([\w-]+)`(?: \(.*?\))?: (.*)/.exec(line) ?? []
    if (heading !== undefined) at = anchor(heading)
    else if (name !== undefined) found.push({ name, at, text })
  }
  return found
}
