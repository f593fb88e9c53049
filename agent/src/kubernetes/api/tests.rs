use kube::client::Body;
use tokio::time::Instant;
use tower::ServiceExt;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_throttled_request_waits_as_long_as_the_server_asks() {
    let throttling = tower::service_fn(|_: Request<Body>| async {
        let response = Response::builder().status(429).header(header::RETRY_AFTER, "60");
        response.body(()).map_err(BoxError::from)
    });
    let client = ServiceBuilder::new().layer(RetryLayer::new(retry_policy())).service(throttling);
    let began = Instant::now();
    client.oneshot(Request::new(Body::from(Vec::new()))).await.expect("the last response");
    assert!(began.elapsed() >= Duration::from_secs(60) * limits::KUBERNETES_RETRIES_MAX);
}
