//! Decides whether the target can run the model, for this crate and for `seedfast-linux`.

/// The variable that builds both as for another platform.
const WITHOUT_MODEL: &str = "SEEDFAST_WITHOUT_MODEL";

fn main() {
    println!("cargo::rustc-check-cfg=cfg(has_model)");
    println!("cargo::rerun-if-env-changed={WITHOUT_MODEL}");
    let variable = |name: &str| std::env::var(name).unwrap_or_default();
    let target = ["OS", "ARCH", "ENV"].map(|part| variable(&format!("CARGO_CFG_TARGET_{part}")));
    if target == ["linux", "x86_64", "gnu"] && variable(WITHOUT_MODEL) != "1" {
        println!("cargo::rustc-cfg=has_model");
        println!("cargo::metadata=has_model=1");
    }
}
