//! A lower release of a CRD is denied unless its schemas and conversion are equal, and no deletion passes the policy.

use super::*;

const DEFINITIONS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");

/// A version of the operator. The derived order is the order of releases.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Release {
    numbers: [u64; 3],
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Alpha(u64),
    Beta(u64),
    Candidate(u64),
    Final,
}

/// What one of two CRDs has, and the other lacks.
#[derive(Clone, Copy, Debug)]
enum Difference {
    Nothing,
    OwnDescription,
    PrinterColumn,
    OrderOfVersions,
    /// Both versions have the same schema.
    StorageVersion,
    /// The versions have different schemas, so the next write of an object drops a field.
    StoredSchema,
    Field,
    FieldOfOtherVersion,
    EnumValue,
    UnknownRootFields,
    RootRule,
    Version,
    Conversion,
}

const HARMLESS: [Difference; 5] = [
    Difference::Nothing,
    Difference::OwnDescription,
    Difference::PrinterColumn,
    Difference::OrderOfVersions,
    Difference::StorageVersion,
];

const HARMFUL: [Difference; 8] = [
    Difference::StoredSchema,
    Difference::Field,
    Difference::FieldOfOtherVersion,
    Difference::EnumValue,
    Difference::UnknownRootFields,
    Difference::RootRule,
    Difference::Version,
    Difference::Conversion,
];

impl Release {
    fn generate(rng: &mut Rng) -> Self {
        Release { numbers: [(); 3].map(|()| pick(rng, &[0, 0, 1, 9, 10])), stage: Stage::generate(rng) }
    }

    /// Differs in at most one part, because two unrelated releases seldom get past their first number.
    fn neighbour(&self, rng: &mut Rng) -> Self {
        let mut other = self.clone();
        match other.numbers.get_mut(rng.below(6) as usize) {
            Some(number) => *number = pick(rng, &[0, 1, 2, 9, 10, 100]),
            None => other.stage = Stage::generate(rng),
        }
        other
    }

    /// One of the ways to write it.
    fn spell(&self, rng: &mut Rng) -> String {
        let mut numbers = self.numbers.map(|number| number.to_string()).join(".");
        while numbers.ends_with(".0") && rng.below(2) == 0 {
            numbers.truncate(numbers.len() - 2);
        }
        let dot = pick(rng, &[".", ""]);
        let stage = match self.stage {
            Stage::Alpha(0) => "-alpha".into(),
            Stage::Alpha(number) => format!("-alpha{dot}{number}"),
            Stage::Beta(number) => format!("-beta{dot}{number}"),
            Stage::Candidate(number) => format!("-{}{dot}{number}", pick(rng, &["rc", "RC"])),
            Stage::Final => pick(rng, &["", "", "-rcs", "-hotfix.rc.1"]).into(),
        };
        let suffix = pick(rng, &["", "", "-27-gabc123", "+build-rc.1"]);
        format!("{}{numbers}{stage}{suffix}", pick(rng, &["", "v"]))
    }
}

impl Stage {
    fn generate(rng: &mut Rng) -> Self {
        let number = pick(rng, &[0, 1, 9, 10]);
        pick(rng, &[Stage::Alpha(number), Stage::Beta(number), Stage::Candidate(number), Stage::Final, Stage::Final])
    }
}

impl Difference {
    /// The CRD without the difference, and with it.
    fn crds(self, sites: &Sites) -> [Value; 2] {
        let mut plain = sites.crd();
        let mut second = plain["spec"]["versions"][0].clone();
        second["name"] = "v2".into();
        second["storage"] = false.into();
        if let Difference::StoredSchema = self {
            fields(&mut second, "spec")["size"] = json!({"type": "integer"});
        }
        plain["spec"]["versions"].as_array_mut().unwrap().push(second.clone());
        plain["spec"]["conversion"] = json!({"strategy": "None"});

        let mut changed = plain.clone();
        let versions = changed["spec"]["versions"].as_array_mut().unwrap();
        let root = &mut versions[0]["schema"]["openAPIV3Schema"];
        match self {
            Difference::Nothing => {}
            Difference::OwnDescription => root["description"] = "A web site.".into(),
            Difference::UnknownRootFields => root["x-kubernetes-preserve-unknown-fields"] = true.into(),
            Difference::RootRule => root["x-kubernetes-validations"] = json!([{"rule": "has(self.spec)"}]),
            Difference::PrinterColumn => {
                let column = json!({"name": "Tier", "type": "string", "jsonPath": ".spec.tier"});
                versions[0]["additionalPrinterColumns"] = json!([column]);
            }
            Difference::OrderOfVersions => versions.reverse(),
            Difference::StorageVersion | Difference::StoredSchema => {
                versions[0]["storage"] = false.into();
                versions[1]["storage"] = true.into();
            }
            Difference::Field => fields(&mut versions[0], "spec")["size"] = json!({"type": "integer"}),
            Difference::FieldOfOtherVersion => fields(&mut versions[1], "status")["size"] = json!({"type": "integer"}),
            Difference::EnumValue => fields(&mut versions[0], "spec")["tier"]["enum"] = json!(["free", "paid", "gold"]),
            Difference::Version => {
                second["name"] = "v3".into();
                versions.push(second);
            }
            Difference::Conversion => {
                let service = json!({"service": {"namespace": "default", "name": "converter"}});
                let webhook = json!({"conversionReviewVersions": ["v1"], "clientConfig": service});
                changed["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": webhook});
            }
        }
        [plain, changed]
    }
}

/// A server that enforces the policy of one CRD.
struct Protected {
    cluster: Cluster,
    sites: Sites,
    definitions: Api<DynamicObject>,
}

impl Protected {
    fn start() -> Self {
        let cluster = Cluster::real().unwrap();
        let sites = Sites::new("protected");
        let _runtime = RUNTIME.enter();
        let client = Client::connect(cluster.config()).unwrap().with_field_manager("deployer");
        let protected_crd = Protected { definitions: client.api_of(DEFINITIONS).force(), cluster, sites };
        protected_crd.install("1", protected_crd.sites.crd());
        for object in &protected("1", protected_crd.sites.crd())[1..] {
            protected_crd.cluster.apply(&object.to_string()).unwrap();
        }
        let deletion = format!("delete crd {} --dry-run=server", protected_crd.sites.plural());
        await_denial(&protected_crd.cluster, &deletion, "");
        protected_crd
    }

    /// Installs the CRD of any release, with the annotation that allows that.
    fn install(&self, version: &str, crd: Value) {
        let mut crd = protected(version, crd).remove(0);
        crd["metadata"]["annotations"]["informer-allow-release"] = version.into();
        RUNTIME.block_on(self.definitions.apply(&Key::new("", &self.sites.plural()), &crd)).unwrap();
    }

    fn denies(&self, crd: &Value) -> bool {
        let key = Key::new("", crd["metadata"]["name"].as_str().unwrap());
        match RUNTIME.block_on(self.definitions.clone().dry_run().apply(&key, crd)) {
            Ok(_) => false,
            Err(error) if error.kind() == informer_tokio::ErrorKind::Forbidden => true,
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn kubectl_lower_release_is_denied_unless_its_schemas_and_conversion_are_equal() {
    let server = Protected::start();
    let mut faults = Vec::new();
    for seed in seeds(26) {
        let rng = &mut Rng::new(seed);
        let index = seed as usize % (HARMLESS.len() + HARMFUL.len());
        let difference = [HARMLESS.as_slice(), &HARMFUL].concat()[index];
        let mut crds = difference.crds(&server.sites);
        if seed % 2 == 0 {
            crds.reverse();
        }
        let [installed_crd, applied_crd] = crds;
        let installed = Release::generate(rng);
        let installed_text = installed.spell(rng);
        server.install(&installed_text, installed_crd);

        let lowest = Release { numbers: [0; 3], stage: Stage::Alpha(0) };
        for applied in [(); 5].map(|()| installed.neighbour(rng)).into_iter().chain([lowest]) {
            let text = applied.spell(rng);
            let is_denied = server.denies(&protected(&text, applied_crd.clone())[0]);
            if is_denied != (applied < installed && index >= HARMLESS.len()) {
                faults.push(format!("seed {seed}: {text} over {installed_text}, {difference:?}: denied: {is_denied}"));
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn kubectl_policy_denies_only_its_own_crd_and_releases_that_it_can_order() {
    let server = Protected::start();
    let [older, newer] = Difference::Field.crds(&server.sites);
    server.install("2", newer.clone());
    assert!(server.denies(&protected("1", older.clone())[0]));
    for version in ["main", "0a1b2c3", "1.x"] {
        assert!(!server.denies(&protected(version, older.clone())[0]), "{version}");
    }
    let of_other_operator = informer_runtime::__private::crds(&Operator::new("other", "1").crd(older.clone()));
    assert!(!server.denies(&parse(&of_other_operator.unwrap())[0]) && !server.denies(&older));

    // An expression that exceeds the server's budget would be ignored.
    let large = |last: &str| {
        let mut crd = older.clone();
        for version in crd["spec"]["versions"].as_array_mut().unwrap() {
            for number in 0..2_000 {
                fields(version, "spec")[format!("f{number}")] =
                    json!({"type": "string", "description": "x".repeat(40)});
            }
            fields(version, "spec")[last] = json!({"type": "string"});
        }
        crd
    };
    server.install("2", large("z"));
    assert!(server.denies(&protected("1", large("y"))[0]) && !server.denies(&protected("1", large("z"))[0]));

    server.install("main", newer);
    assert!(!server.denies(&protected("0", older)[0]));

    let [older, newer] = Difference::Field.crds(&Sites::new("unprotected"));
    server.cluster.apply(&protected("2", newer)[0].to_string()).unwrap();
    assert!(!server.denies(&protected("1", older)[0]));
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn kubectl_delete_of_the_collection_of_crds_is_denied_until_the_crd_is_annotated() {
    let Protected { cluster, sites, .. } = Protected::start();
    let mut other = Sites::new("unprotected").crd();
    other["metadata"]["labels"] = json!({"app": "other"});
    cluster.apply(&other.to_string()).unwrap();
    let delete = |query: &str| {
        let path = format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions{query}");
        run_kubectl(&cluster, &format!("delete --raw {path}"), "")
    };
    let is_deleted = |sites: &Sites| {
        let crd = cluster.get("customresourcedefinitions", &sites.plural()).unwrap();
        crd.is_none_or(|crd| crd["metadata"]["deletionTimestamp"].is_string())
    };

    delete("?labelSelector=app%3Dother").unwrap();
    assert!(is_deleted(&Sites::new("unprotected")));
    for query in [String::new(), format!("?fieldSelector=metadata.name%3D{}", sites.plural())] {
        assert!(delete(&query).unwrap_err().contains("deleting this CRD deletes all of its objects"));
        assert!(!is_deleted(&sites));
    }
    run_kubectl(&cluster, &format!("annotate crd {} informer-allow-deletion=true", sites.plural()), "").unwrap();
    delete("").unwrap();
    assert!(is_deleted(&sites));
}
