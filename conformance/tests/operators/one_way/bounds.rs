//! Parents with more children, claims or annotations than usual, and rare declarations.

use super::*;
use k8s_openapi::api::batch::v1::Job;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

#[test]
fn many_jobs_that_are_deleted_during_one_reconcile_do_not_run_again() {
    const JOBS: usize = 40;
    static IS_SLOW: AtomicBool = AtomicBool::new(true);
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        dbs.manages_kind::<Job>().reconcile(|db, cx| async move {
            let pod = json!({"restartPolicy": "Never", "containers": [{"name": "job", "image": "job"}]});
            for number in 0..JOBS {
                let metadata = json!({"name": format!("job-{number}")});
                let spec = json!({"template": {"spec": pod}});
                let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec});
                cx.apply_child(&db, Child::new(job).run_once()).await?;
            }
            while IS_SLOW.load(SeqCst) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            Ok(End::complete())
        })
    }));
    site.create("db", json!({}));
    until("the Jobs", || site.list("jobs").len() == JOBS);
    for key in (0..JOBS).map(|number| site.key(&format!("job-{number}"))) {
        let status = json!({"status": {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}});
        site.cluster.patch("jobs", &key, &status).unwrap();
        site.cluster.delete("jobs", &key).unwrap();
    }
    IS_SLOW.store(false, SeqCst);
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(site.list("jobs").len(), 0);
    site.await_ready("db", "True Ready");
}
