// Runs one scenario against server.mjs and prints its result: node client.mjs 1|2 HOST:PORT NAME SEED
import { createHash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';

const [version, address, name, seed] = process.argv.slice(2);
// Longer than the two minutes after which proxies tend to give up.
const SILENCE_MS = 140_000;
const id = randomUUID();
const agent = new http.Agent({ keepAlive: true, maxFreeSockets: 4096 });
// One connection for the whole scenario: if the gateway closes it, later requests fail.
const session =
  version === '2' &&
  http2
    .connect(`http://${address}`, { maxSessionMemory: 1000, maxHeaderListPairs: 1000 })
    .on('error', () => {});

const times = (count, make) => Array.from({ length: count }, (_, index) => make(index));
const payload = (size) => Buffer.from(times(size, (index) => (index + Number(seed)) % 251));

// Starts a request. `head` resolves to the response's body; `result` fills as the response arrives.
function open(path, { method = 'GET', headers = {}, trailers } = {}) {
  const result = { interim: [] };
  let stream, head;
  if (session) {
    const options = { waitForTrailers: Boolean(trailers), endStream: method === 'GET' };
    stream = session.request({ ':method': method, ':path': path, ...headers }, options);
    stream.on('wantTrailers', () => stream.sendTrailers(trailers));
    stream.on('headers', (interim) => result.interim.push([interim[':status'], interim.link]));
    stream.on('trailers', (received) => (result.trailers = { ...received }));
    head = new Promise((resolve, reject) => {
      stream.on('error', reject).on('close', () => reject(new Error('closed')));
      stream.on('response', ({ ':status': status, ...received }) => {
        Object.assign(result, { status, headers: received });
        resolve(stream);
      });
    });
  } else {
    const [host, port] = address.split(':');
    stream = http.request({ host, port, path, method, headers, agent, maxHeaderSize: 65536 });
    if (trailers) stream.addTrailers(trailers);
    stream.on('information', (it) => result.interim.push([it.statusCode, it.headers.link]));
    stream.on('error', () => {});
    head = once(stream, 'response').then(([response]) => {
      Object.assign(result, { status: response.statusCode, headers: response.headers });
      response.on('error', () => {}).on('end', () => (result.trailers = response.trailers));
      return response;
    });
  }
  head.catch(() => {});
  const cancel = () => (session ? stream.close(http2.constants.NGHTTP2_CANCEL) : stream.destroy());
  return { stream, head, result, cancel };
}

// Reads the response to its end, calling `between` after each chunk.
async function finish({ head, result }, between = () => {}) {
  const chunks = [];
  try {
    for await (const chunk of await head) {
      chunks.push(chunk);
      await between(chunk.length);
    }
  } catch {
    return { status: result.status, broken: true };
  }
  const body = Buffer.concat(chunks);
  if (result.headers['content-type'] === 'application/json' && body.length > 0) {
    // The length follows from the description, which includes what proxies add.
    delete result.headers['content-length'];
    return { ...result, seen: JSON.parse(body) };
  }
  const text = body.length < 1000 ? String(body) : createHash('sha256').update(body).digest('hex');
  return { ...result, bytes: body.length, text };
}

function call(path, { body, between, ...options } = {}) {
  const request = open(path, options);
  if (body) request.stream.write(body);
  request.stream.end();
  return finish(request, between);
}

function start(path) {
  const request = open(path);
  request.stream.end();
  return request;
}

const replyPath = (reply) => `/respond?reply=${encodeURIComponent(JSON.stringify(reply))}`;
const respond = (reply, options) => call(replyPath(reply), options);
const until = (counter, count) => call(`/until?id=${counter}&count=${count}`);

async function inTurn(items, run) {
  const results = [];
  for (const item of items) results.push(await run(item));
  return results;
}

// Cancels `count` requests at once; one that stays open and a later one must not notice.
async function cancelMany(count, query) {
  const bystander = call(`/barrier?id=${id}-bystander&count=2`);
  const requests = times(count, () => start(`/hang?id=${id}${query}`));
  await until(id, count);
  requests.forEach((request) => request.cancel());
  const noticed = await until(`${id}-closed`, count);
  return [noticed, await call(`/barrier?id=${id}-bystander&count=2`), await bystander];
}

async function uploadSlowly(count, pause) {
  const request = open('/echo', { method: 'POST' });
  for (let index = 0; index < count; index++) {
    if (index > 0) await sleep(pause);
    request.stream.write(payload(100));
  }
  request.stream.end();
  return finish(request);
}

async function pauseReading(blocks, pause) {
  const request = start(`/blocks?count=${blocks}`);
  await request.head;
  await sleep(pause);
  return finish(request);
}

const manyAtOnce = (count) =>
  Promise.all(times(count, () => call(`/barrier?id=${id}&count=${count}`)));
const readSlowly = (blocks, msPerBlock) =>
  call(`/blocks?count=${blocks}`, { between: (bytes) => sleep((msPerBlock * bytes) / 65536) });
const ODD = {
  x_under_score: 'a',
  "x-!#$%&'*+.^`|~": 'b',
  'x-empty': '',
  'x-spaces': 'a  b\tc',
  'x-latin': 'caf\u00e9',
  'x-twice': ['1', '2'],
};
const MANY = Object.fromEntries(times(100, (index) => [`x-${index}`, `${index}`]));
const LARGE = { 'x-large': 'v'.repeat(20_000) };

const scenarios = {
  methods: () =>
    inTurn(['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS', 'PROPFIND'], (method) =>
      call('/echo', { method, body: method.startsWith('P') ? payload(100) : undefined }),
    ),
  statuses: () =>
    inTurn([200, 201, 204, 206, 299, 301, 304, 401, 404, 418, 429, 500, 200, 503, 200], (status) =>
      respond({ status, body: [204, 304].includes(status) ? '' : 'text' }),
    ),
  'escaped-targets': () =>
    inTurn(['/a%2Fb', '//a', '/a/../b', '/a;b=c', '/?', '/?a=%zz', `/${'p'.repeat(7000)}`], call),
  'unescaped-targets': () => inTurn(['/a{b}', '/a|b^c', '/?a[]=`'], call),
  'quotes-in-query': () => inTurn(['/?q="x"', '/?q=<x>'], call),
  'request-headers': () => inTurn([ODD, MANY, LARGE], (headers) => call('/echo', { headers })),
  'response-headers': () =>
    inTurn([ODD, MANY, LARGE, { 'set-cookie': ['a=1', 'b=2'] }], (headers) => respond({ headers })),
  'request-trailers': () =>
    call('/echo', { method: 'POST', body: payload(10), trailers: { 'x-sum': '1' } }),
  'response-trailers': () => respond({ body: 'text', trailers: { 'x-sum': '1' } }),
  'trailers-after-length': () =>
    respond({ body: 'text', headers: { 'content-length': 4 }, trailers: { 'x-sum': '1' } }),
  'odd-trailers': () =>
    inTurn([ODD, LARGE, { 'set-cookie': 'a=1', authorization: 'b' }], (trailers) =>
      respond({ body: 'text', trailers }),
    ),
  'early-hints': () => respond({ hints: { link: '</a.css>; rel=preload' }, body: 'text' }),
  async 'expect-continue'() {
    const request = open('/echo', { method: 'PUT', headers: { expect: '100-continue' } });
    await once(request.stream, 'continue');
    request.stream.end(payload(1000));
    return finish(request);
  },
  'large-bodies': async () => [
    await call('/echo', { method: 'POST', body: payload(3_000_000) }),
    await call('/blocks?count=64'),
  ],
  async duplex() {
    const request = open('/duplex', { method: 'POST' });
    let left = 5;
    request.stream.write('x');
    return finish(request, () => (left-- > 0 ? request.stream.write('x') : request.stream.end()));
  },
  events: () => call('/events?count=5&delay=100'),
  'slow-reader': () => readSlowly(200, 10),
  'paused-reader': () => pauseReading(200, 2000),
  'slow-writer': () => uploadSlowly(10, 100),
  'slow-server': () => call('/echo?delay=20', { method: 'POST', body: payload(4_000_000) }),
  async 'stalled-neighbours'() {
    const stalled = times(20, () => start('/blocks?count=100'));
    await Promise.all(stalled.map((request) => request.head));
    await sleep(2000);
    const other = await call('/blocks?count=16');
    stalled.forEach((request) => request.cancel());
    return [other, await call('/blocks?count=1')];
  },
  'vanishing-reader': () => cancelMany(3, '&begin=1'),
  async 'vanishing-writer'() {
    const request = open(`/upload?id=${id}`, { method: 'POST' });
    request.stream.write(payload(100));
    await until(id, 1);
    request.stream.destroy(new Error('vanished'));
    return until(`${id}-cut`, 1);
  },
  async 'vanishing-server'() {
    const cut = await finish(start(`/vanish?id=${id}`), () => call(`/barrier?id=${id}&count=1`));
    return [await call('/blocks?count=1'), { wasCut: cut.broken === true }];
  },
  'mass-cancellation': () => cancelMany(200, ''),
  'hundreds-at-once': () => manyAtOnce(300),
  'thousands-at-once': () => manyAtOnce(2000),
  'silent-server': () => respond({ wait: SILENCE_MS, body: 'late' }),
  'silent-events': () => call(`/events?count=2&delay=${SILENCE_MS}`),
  'silent-writer': () => uploadSlowly(2, SILENCE_MS),
  'silent-reader': () => pauseReading(400, SILENCE_MS),
  'steady-reader': () => readSlowly(400, SILENCE_MS / 400),
};

const result = await scenarios[name]();
process.stdout.write(JSON.stringify([result].flat()), () => process.exit(0));
