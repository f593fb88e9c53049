//! Validates and compiles a module, and links its imports.

use std::fmt;

use wasmi::{CompilationMode, Config, Engine, Linker, ValType};

use crate::context::VmState;
use crate::error::{FilterError, excerpt};
use crate::host;

/// A compiled module.
pub struct Module {
    pub(crate) code: wasmi::Module,
    pub(crate) linker: Linker<VmState>,
    /// The bytes of its file.
    pub(crate) size: usize,
}

impl Module {
    /// Takes milliseconds for each 100 kB, so it must not run on a worker.
    pub(crate) fn compile(bytes: &[u8]) -> Result<Self, FilterError> {
        if !bytes.starts_with(b"\0asm") {
            return Err(FilterError::Invalid("it is another kind of file".into()));
        }
        let mut config = Config::default();
        config.consume_fuel(true).compilation_mode(CompilationMode::Eager);
        config.ignore_custom_sections(true);
        // An engine never frees code, so each module has its own.
        let engine = Engine::new(&config);
        let code = wasmi::Module::new(&engine, bytes)
            .map_err(|error| FilterError::Invalid(excerpt(&error.to_string())))?;
        // 0.2.1 only added a host function.
        let versions = ["proxy_abi_version_0_2_1", "proxy_abi_version_0_2_0"];
        versions.iter().find_map(|name| code.get_export(name)).ok_or(FilterError::Abi)?;
        let mut linker = Linker::new(&engine);
        linker.allow_shadowing(true);
        for import in code.imports() {
            let (module, name) = (import.module(), import.name());
            let unknown = || FilterError::Import(excerpt(&format!("{module}.{name}")));
            let signature = import.ty().func().filter(|it| {
                matches!(it.results(), [] | [ValType::I32])
                    && it.params().iter().all(|it| matches!(it, ValType::I32 | ValType::I64))
            });
            let (signature, function) =
                signature.zip(host::find(module, name)).ok_or_else(unknown)?;
            linker
                .func_new(module, name, signature.clone(), move |caller, parameters, results| {
                    host::invoke(function, caller, parameters, results)
                })
                .map_err(|_| unknown())?;
        }
        Ok(Self { code, linker, size: bytes.len() })
    }
}

impl fmt::Debug for Module {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Module")
    }
}
