// Parses server-sent events. EventSource is not used because it hides the HTTP status of a failed
// request, and the heartbeats (comments) that distinguish an idle stream from a dead one.

export interface StreamEvent {
  name: string;
  data: string;
}
export interface Parsed {
  events: StreamEvent[];
  heartbeats: number;
}

/** Returns a parser that buffers incomplete input, up to `limit` characters. */
export function eventReader(limit = 16 * 1024 * 1024) {
  let buffer = '';
  let name = '';
  let data: string[] = [];
  return (chunk: string): Parsed => {
    buffer += chunk;
    if (buffer.length > limit) throw new Error('the event exceeds the size limit of the web UI');
    const parsed: Parsed = { events: [], heartbeats: 0 };
    let start = 0;
    for (let end = buffer.indexOf('\n', start); end !== -1; end = buffer.indexOf('\n', start)) {
      const line = buffer.slice(start, end).replace(/\r$/, '');
      start = end + 1;
      if (line === '') {
        if (data.length > 0) parsed.events.push({ name: name || 'message', data: data.join('\n') });
        name = '';
        data = [];
      } else if (line.startsWith(':')) {
        parsed.heartbeats += 1;
      } else {
        const colon = line.indexOf(':');
        const field = colon === -1 ? line : line.slice(0, colon);
        const value = colon === -1 ? '' : line.slice(colon + 1).replace(/^ /, '');
        if (field === 'event') name = value;
        if (field === 'data') data.push(value);
      }
    }
    buffer = buffer.slice(start);
    return parsed;
  };
}
