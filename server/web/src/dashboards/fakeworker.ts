import { findMatches, type Search } from './regex'

/** Replaces the regex worker in unit tests, because Node has no Worker. */
export class FakeWorker {
  onmessage?: (e: { data: unknown }) => void

  postMessage(request: Search): void {
    this.onmessage?.({ data: structuredClone(findMatches(structuredClone(request))) })
  }

  terminate(): void {
    delete this.onmessage
  }
}
