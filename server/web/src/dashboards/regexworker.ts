import { findMatches, type Search } from './regex'

// The first message notifies the page that the search has started, so that loading this script does not count toward the timeout.
onmessage = ({ data }: MessageEvent<Search>) => {
  postMessage(null)
  postMessage(findMatches(data))
}
