//! Writes the certificates, tokens and kubeconfigs that `checks/peers/apiserver/README.md` lists.

use base64::prelude::{BASE64_STANDARD, Engine};
use informer_testkit::BoxError;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use serde_json::{Value, json};
use std::path::Path;
use std::{fs, io};

/// The administrator's token.
pub const TOKEN: &str = "admin-token";

/// The name of the server certificate that the kubeconfigs trust.
pub const CERTIFICATE: &str = "server";

pub(super) const ELSEWHERE: &str = "server-elsewhere";
pub(super) const ELSEWHERE_HOST: &str = "elsewhere.example.com";

/// Users other than the administrator have no permissions until a test binds a role.
const TOKENS: &str = "admin-token,admin,1,system:masters\nnobody-token,nobody,2\nreader-token,reader,3\n";

/// Keeps the keys that the folder already has.
pub(super) fn write_keys(folder: &Path) -> Result<(), BoxError> {
    let pki = folder.join("pki");
    if !pki.join("complete").exists() {
        fs::create_dir_all(&pki)?;
        write_certificates(&pki)?;
        fs::copy(pki.join("ca.crt"), pki.join("trusted.crt"))?;
        fs::write(pki.join("tokens.csv"), TOKENS)?;
        fs::write(pki.join("token"), TOKEN)?;
        fs::write(pki.join("complete"), "")?;
    }
    // The launcher trusts every certificate in this file, and kube-controller-manager serves its metrics with the first.
    let chain = ["server.crt", "ca.crt", "other-ca.crt"].map(|name| fs::read_to_string(pki.join(name)));
    fs::write(folder.join("apiserver.crt"), chain.into_iter().collect::<io::Result<String>>()?)?;
    fs::copy(pki.join("server.key"), folder.join("apiserver.key"))?;
    Ok(())
}

/// With the same keys and tokens, a client cannot tell two servers apart.
pub(super) fn copy_keys(from: &Path, to: &Path) -> Result<(), BoxError> {
    let files = fs::read_dir(from.join("pki")).map_err(|_| format!("nothing was started in {}", from.display()))?;
    fs::create_dir_all(to.join("pki"))?;
    for file in files {
        let file = file?;
        fs::copy(file.path(), to.join("pki").join(file.file_name()))?;
    }
    for name in ["accounts.key", "accounts.pub"] {
        fs::copy(from.join(name), to.join(name))?;
    }
    write_keys(to)
}

fn write_certificates(pki: &Path) -> Result<(), BoxError> {
    let ca = authority(pki, "ca")?;
    let other_ca = authority(pki, "other-ca")?;
    let mut expired = administrator("expired");
    expired.not_before = date_time_ymd(2020, 1, 1);
    expired.not_after = date_time_ymd(2020, 1, 2);
    for (name, params, issuer) in [
        (CERTIFICATE, server(&["127.0.0.1", "localhost", "kubernetes", "kubernetes.default.svc"])?, &ca),
        ("server-renewed", server(&["127.0.0.1", "localhost"])?, &ca),
        ("server-other-ca", server(&["127.0.0.1", "localhost"])?, &other_ca),
        (ELSEWHERE, server(&[ELSEWHERE_HOST])?, &ca),
        ("admin", administrator("admin-by-certificate"), &ca),
        ("nobody", client("nobody-by-certificate"), &ca),
        ("expired", expired, &ca),
        ("foreign", administrator("foreign"), &other_ca),
    ] {
        let key = KeyPair::generate()?;
        fs::write(pki.join(format!("{name}.crt")), params.signed_by(&key, issuer)?.pem())?;
        write_key(pki, name, &key)?;
    }
    Ok(())
}

fn authority(pki: &Path, name: &str) -> Result<Issuer<'static, KeyPair>, BoxError> {
    let mut params = named(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate()?;
    fs::write(pki.join(format!("{name}.crt")), params.self_signed(&key)?.pem())?;
    write_key(pki, name, &key)?;
    Ok(Issuer::new(params, key))
}

fn write_key(pki: &Path, name: &str, key: &KeyPair) -> io::Result<()> {
    fs::write(pki.join(format!("{name}.key")), key.serialize_pem())
}

fn named(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    params
}

fn server(hosts: &[&str]) -> Result<CertificateParams, rcgen::Error> {
    let mut params = named("kube-apiserver");
    let hosts: Vec<String> = hosts.iter().map(|host| host.to_string()).collect();
    params.subject_alt_names = CertificateParams::new(hosts)?.subject_alt_names;
    params.extended_key_usages = vec![ServerAuth];
    Ok(params)
}

fn client(user: &str) -> CertificateParams {
    let mut params = named(user);
    params.extended_key_usages = vec![ClientAuth];
    params
}

fn administrator(user: &str) -> CertificateParams {
    let mut params = client(user);
    params.distinguished_name.push(DnType::OrganizationName, "system:masters");
    params
}

pub(super) fn write_kubeconfigs(folder: &Path, port: u16) -> io::Result<()> {
    let data = |file: &str| fs::read(folder.join("pki").join(file)).map(|pem| BASE64_STANDARD.encode(pem));
    let certificate = |name: &str| -> io::Result<Value> {
        let key = data(&format!("{name}.key"))?;
        Ok(json!({"client-certificate-data": data(&format!("{name}.crt"))?, "client-key-data": key}))
    };
    let ca = &json!({"certificate-authority-data": data("ca.crt")?});
    let files = json!({"client-certificate": "../pki/admin.crt", "client-key": "../pki/admin.key"});
    fs::create_dir_all(folder.join("kubeconfig"))?;
    for (name, trust, user) in [
        ("admin", ca, json!({"token": TOKEN})),
        ("nobody", ca, json!({"token": "nobody-token"})),
        ("reader", ca, json!({"token": "reader-token"})),
        ("wrong-token", ca, json!({"token": "no-such-token"})),
        ("token-file", ca, json!({"tokenFile": "../pki/token"})),
        ("anonymous", ca, json!({})),
        ("client-cert", ca, certificate("admin")?),
        ("nobody-cert", ca, certificate("nobody")?),
        ("expired-cert", ca, certificate("expired")?),
        ("foreign-cert", ca, certificate("foreign")?),
        ("client-cert-files", &json!({"certificate-authority": "../pki/ca.crt"}), files),
        ("ca-file", &json!({"certificate-authority": "../pki/trusted.crt"}), json!({"token": TOKEN})),
        ("wrong-ca", &json!({"certificate-authority-data": data("other-ca.crt")?}), json!({"token": TOKEN})),
    ] {
        let mut cluster = trust.clone();
        cluster["server"] = format!("https://127.0.0.1:{port}").into();
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "local", "cluster": cluster}],
            "users": [{"name": "local", "user": user}],
            "contexts": [{"name": "local", "context": {"cluster": "local", "user": "local"}}],
            "current-context": "local",
        });
        fs::write(folder.join("kubeconfig").join(name), format!("{kubeconfig:#}\n"))?;
    }
    Ok(())
}
