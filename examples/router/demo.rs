//! Runs the router on a simulated cluster, and prints its table after each change. A real router needs none of this.

use crate::{Queues, operator};
use informer_testkit::Cluster;
use serde_json::json;
use std::process::ExitCode;

const OBJECTS: &str = r#"
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  ingressClassName: router
  tls: [{hosts: [shop.example.com], secretName: shop}]
  rules:
    - host: shop.example.com
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}]}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: shop-1, labels: {kubernetes.io/service-name: shop}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints: [{addresses: [10.0.0.7]}, {addresses: [10.0.0.8], conditions: {ready: false}}]
---
apiVersion: v1
kind: Secret
metadata: {name: shop}
type: kubernetes.io/tls
stringData: {tls.crt: "-----BEGIN CERTIFICATE-----", tls.key: "-----BEGIN PLACEHOLDER-----"}
"#;

pub(crate) async fn run() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let queues = Queues::default();
    let cluster = Cluster::simulated()?.with_queue(&queues.hosts).with_queue(&queues.publish);
    cluster.apply(OBJECTS)?;
    let router = cluster.run(&operator(queues, |snapshot| println!("  {:?}", Vec::from_iter(&snapshot))))?;
    println!("the first snapshot:");
    cluster.idle(router.factory()).await?;

    println!("the certificate is replaced by one that is not PEM:");
    cluster.patch("secrets", "shop", &json!({"data": {"tls.crt": "YnJva2Vu"}}))?;
    cluster.idle(router.factory()).await?;

    println!("the EndpointSlice is deleted:");
    cluster.delete("endpointslices.discovery.k8s.io", "shop-1")?;
    cluster.idle(router.factory()).await?;

    router.stop_async().await?;
    Ok(ExitCode::SUCCESS)
}
